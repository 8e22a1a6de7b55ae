// Package groupheader has the HTTP headers in which package client and a service name their group. It tells the library's
// values from those of a program that has a header of the same name. See docs/internals/FORMAT.md.
package groupheader

import (
	"net/http"
	"slices"
	"strings"
)

const (
	// Shared is the usual header. Programs may use it for their own purposes too.
	Shared = "Raft-Group"
	// Reserved takes the place of Shared in a request in which the program has set Shared.
	Reserved = "Jraft-Group"

	// Any asks for the identity of the group, and lets any group serve the request.
	Any = "?"
)

// hashDigits is the length of each of the two hashes in an identity.
const hashDigits = 12

// IsLibraryValue reports whether a value is [Any], or a list of identities with commas between them.
func IsLibraryValue(value string) bool {
	if value == Any {
		return true
	}
	for identity := range strings.SplitSeq(value, ",") {
		cluster, life, _ := strings.Cut(strings.TrimSpace(identity), ".")
		if !isHash(cluster) || !isHash(life) {
			return false
		}
	}
	return true
}

func isHash(text string) bool {
	return len(text) == hashDigits && !strings.ContainsFunc(text, func(r rune) bool { return (r < '0' || r > '9') && (r < 'a' || r > 'f') })
}

// Take removes the library's values from the header with the given name, and returns the first of them, or "". It leaves
// the program's values.
func Take(h http.Header, name string) string {
	values := h[name]
	first := slices.IndexFunc(values, IsLibraryValue)
	switch {
	case first < 0:
		return ""
	case len(values) == 1:
		delete(h, name)
	default:
		// Another header may share the slice.
		h[name] = slices.DeleteFunc(slices.Clone(values), IsLibraryValue)
		if len(h[name]) == 0 {
			delete(h, name)
		}
	}
	return values[first]
}

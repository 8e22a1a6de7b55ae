// Package build identifies the code of the running program, so that a later start can tell which of it has changed.
package build

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
)

// ExecutableID returns the size and checksum of the executable, or "" if it can't be read.
func ExecutableID() string { return executableID() }

var executableID = sync.OnceValue(func() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	sum := crc32.NewIEEE()
	size, err := io.Copy(sum, f)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%d-%08x", size, sum.Sum32())
})

// Info is the build information of a program. Its zero value stands for a program without any.
type Info debug.BuildInfo

// This returns the information about the running program.
func This() *Info { return this() }

var this = sync.OnceValue(func() *Info {
	info, _ := debug.ReadBuildInfo()
	return cmp.Or((*Info)(info), new(Info))
})

// ImportsID returns a text that changes with the version of Go or of any dependency, or "" if those are unknown. It covers
// all dependencies, because the information does not say which of them call each other.
func (b *Info) ImportsID() string {
	id := []byte(b.GoVersion)
	for _, m := range b.Deps {
		m = cmp.Or(m.Replace, m)
		if hasVersion(m) {
			id = fmt.Appendln(id, "", m.Path, m.Version, m.Sum)
		}
	}
	for _, s := range b.Settings {
		// These settings choose among the files of a package.
		if slices.Contains([]string{"-tags", "CGO_ENABLED", "GOARCH", "GOEXPERIMENT", "GOOS"}, s.Key) {
			id = fmt.Appendln(id, "", s.Key, s.Value)
		}
	}
	return string(id)
}

// hasVersion is false for a module that was built from a local directory.
func hasVersion(m *debug.Module) bool { return strings.HasPrefix(m.Version, "v") }

// IsImported reports whether [Info.ImportsID] covers the methods of t, and of all that a value of t can refer to.
func (b *Info) IsImported(t reflect.Type) bool { return b.isImported(t, map[reflect.Type]bool{}) }

// standardRoots are the directories of the standard library whose types encode themselves, or are common in such types. A
// path without a dot would prove nothing, because a program may have one too.
var standardRoots = []string{"crypto", "database", "math", "net", "sync", "time", "uuid"}

func (b *Info) isImported(t reflect.Type, seen map[reflect.Type]bool) bool {
	// An interface, a function or a type argument may lead back to the program's own code.
	if t.Kind() == reflect.Interface || t.Kind() == reflect.Func || strings.Contains(t.Name(), "[") {
		return false
	}
	if seen[t] {
		return true
	}
	seen[t] = true
	if path := t.PkgPath(); path != "" {
		m := b.moduleOf(path)
		if m == nil {
			root, _, _ := strings.Cut(path, "/")
			return slices.Contains(standardRoots, root)
		}
		if m == &b.Main || !hasVersion(cmp.Or(m.Replace, m)) {
			return false
		}
	}
	switch t.Kind() {
	case reflect.Map:
		return b.isImported(t.Key(), seen) && b.isImported(t.Elem(), seen)
	case reflect.Array, reflect.Pointer, reflect.Slice:
		return b.isImported(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if !b.isImported(f.Type, seen) {
				return false
			}
		}
	}
	return true
}

// moduleOf returns the innermost module that contains a package, or nil.
func (b *Info) moduleOf(path string) (found *debug.Module) {
	for _, m := range append(slices.Clip(b.Deps), &b.Main) {
		if strings.HasPrefix(path+"/", m.Path+"/") && (found == nil || len(m.Path) > len(found.Path)) {
			found = m
		}
	}
	return found
}

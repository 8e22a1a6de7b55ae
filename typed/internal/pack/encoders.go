package pack

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/build"
)

// A checkpoint names the code of the methods MarshalBinary that have encoded the values of its Maps. A program with the
// same code need not read those values at its start.

// EncoderIDs returns the IDs for the checkpoints of t, the type of a state.
func (t *Type) EncoderIDs() btree.Program {
	var all, imported []byte
	t.eachMapWithUserCode("", func(path string, m *Type) {
		places, isImported := m.encoders()
		all = fmt.Appendln(all, path, places)
		if isImported {
			imported = fmt.Appendln(imported, path, places)
		}
	})
	return btree.Program{Executable: encoderID(build.ExecutableID, all), Imports: encoderID(build.This().ImportsID, imported)}
}

func (t *Type) eachMapWithUserCode(path string, visit func(path string, m *Type)) {
	if t.form == formTable && t.elem.callsUserCode {
		visit(path, t)
	}
	for _, f := range t.fields {
		f.typ.eachMapWithUserCode(path+"."+f.name, visit)
	}
}

func encoderID(code func() string, places []byte) string {
	if places == nil || code() == "" {
		return ""
	}
	return fmt.Sprintf("%.16x", sha256.Sum256(append(places, code()...)))
}

// encoders describes where the values of t, a typed.Map, have which types that marshal themselves. It also reports whether
// all those types are imported.
func (t *Type) encoders() (places string, imported bool) {
	var text strings.Builder
	imported = true
	// firstSeen has the first path to each struct or container, and ends the recursion.
	firstSeen := map[*Type]string{}
	var walk func(path string, part *Type)
	walk = func(path string, part *Type) {
		first, seen := firstSeen[part]
		switch {
		case part == nil:
		case part.form == formBinary:
			own := part.own.goType
			fmt.Fprintln(&text, path, own.PkgPath(), own)
			imported = imported && build.This().IsImported(own)
		case seen:
			fmt.Fprintln(&text, path, "is like", first)
		case part.elem != nil || len(part.fields) > 0:
			firstSeen[part] = path
			walk(path+"[key]", part.key)
			walk(path+"[]", part.elem)
			for _, f := range part.fields {
				walk(path+"."+f.name, f.typ)
			}
		}
	}
	walk("", t.elem)
	return text.String(), imported
}

// hasSameEncoders reports whether the last checkpoint shows that the code which encodes the values of t, a typed.Map, is
// unchanged.
func (t *Type) hasSameEncoders(disk *btree.Disk) bool {
	_, imported := t.encoders()
	return disk.HasSameExecutable() || (imported && disk.HasSameImports())
}

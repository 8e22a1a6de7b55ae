package pack

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
)

// The outline of a large program does not fit into a configuration. But its reader runs nearly the same program, and
// needs only the difference. So the program publishes a sketch of a fixed size, which is an invertible Bloom lookup
// table (Goodrich and Mitzenmacher, 2011).
//
// An outline is a set of edges between types. Each edge is XORed into a few cells of the sketch. The reader XORs its own
// edges into them too, which leaves the edges that only one of the programs has. A cell with a single edge reveals that
// edge, and removing the edge from its other cells reveals more. The result is exact, or else cells are left over.
//
// The format is in docs/internals/FORMAT.md.

const (
	// An edge is in one cell of each row. Five rows decode up to about 0.65 edges for each cell.
	sketchRows, sketchColumns = 5, 132
	// SketchEdits is the number of added or removed fields that a sketch is sized for. A changed field counts twice.
	SketchEdits = 350

	// A typeID has the code of a composite type, less 15, above idHashBits bits of a hash.
	idHashBits = 21
	rootID     = typeID(1 << idHashBits)

	sketchName = "\xc1sketch"
)

// typeID identifies a type in all releases of a program, unlike its position in an outline. The ID of a primitive type is
// its code. An ID that changes, as when a type is renamed, only enlarges the difference between two releases.
type typeID uint32

// edge leads from a composite type to one of its fields, or to its element.
type edge struct {
	from, to typeID
	// label is the hash of the field's name, the length of the array, or the ID of the map's key.
	label uint32
}

// cell is the XOR of some encoded edges.
type cell [3]uint32

type sketch [sketchRows * sketchColumns]cell

// encode returns the edge with a checksum in the spare bits of its IDs, and the positions of its cells.
func (e edge) encode() (c cell, at [sketchRows]int) {
	sum := sha256.Sum256(be.AppendUint32(be.AppendUint32(be.AppendUint32(nil, uint32(e.from)), uint32(e.to)), e.label))
	for row := range at {
		at[row] = row*sketchColumns + int(be.Uint32(sum[4+4*row:])%sketchColumns)
	}
	return cell{uint32(e.from)<<8 | uint32(sum[0]), uint32(e.to)<<8 | uint32(sum[1]), e.label}, at
}

// toggle adds an edge to the sketch, or removes it.
func (s *sketch) toggle(e edge) {
	c, at := e.encode()
	for _, i := range at {
		s[i] = cell{s[i][0] ^ c[0], s[i][1] ^ c[1], s[i][2] ^ c[2]}
	}
}

// drain removes all edges from the sketch, and passes each to found. It returns false if there are too many.
func (s *sketch) drain(found func(edge)) bool {
	// A damaged sketch might yield the same edge for ever.
	for left, before := len(s), 0; left > 0 && left != before; {
		before = left
		for i := range s {
			e := edge{typeID(s[i][0] >> 8), typeID(s[i][1] >> 8), s[i][2]}
			if c, at := e.encode(); c == s[i] && at[i/sketchColumns] == i {
				s.toggle(e)
				found(e)
				left--
			}
		}
	}
	return *s == sketch{}
}

// stableName returns a type's name without the parts that edits of other types would change.
func stableName(t reflect.Type) string {
	if name, _, _ := strings.Cut(t.Name(), "["); name != "" || t.Kind() == reflect.Struct {
		return name
	}
	return t.Kind().String() + " " + stableName(t.Elem())
}

// edges returns the set of the outline's edges. The outline must be from [NewOutline].
func (o *Outline) edges() map[edge]bool {
	all, ids, taken := map[edge]bool{}, map[int]typeID{plainParts: rootID}, map[typeID]bool{rootID: true}
	left := []int{plainParts}
	idOf := func(number int, parent typeID, field uint32) typeID {
		if number < plainParts {
			return typeID(number)
		}
		p := &o.parts[number]
		// Types with the same name, or without one, are told apart by the place of their first use.
		for name := p.name; ids[number] == 0; name = fmt.Sprint(name, parent, field) {
			id := typeID(p.code-plainParts+1)<<idHashBits | typeID(hashName(name)>>(32-idHashBits))
			if name != "" && !taken[id] {
				ids[number], taken[id], left = id, true, append(left, number)
			}
		}
		return ids[number]
	}
	for ; len(left) > 0; left = left[1:] {
		switch p, id := &o.parts[left[0]], ids[left[0]]; p.code {
		case partStruct:
			for _, f := range p.fields {
				all[edge{id, idOf(f.part, id, f.name), f.name}] = true
			}
		case partMap:
			all[edge{id, idOf(p.elem, id, 0), uint32(idOf(p.key, id, 1))}] = true
		default:
			all[edge{id, idOf(p.elem, id, 0), uint32(min(p.length, math.MaxUint32))}] = true
		}
	}
	return all
}

// fromEdges is the inverse of [Outline.edges]. It returns nil if an edge is invalid.
func fromEdges(edges map[edge]bool) *Outline {
	o, numbers, valid := emptyOutline(), map[typeID]int{}, true
	numberOf := func(id typeID) int {
		if id < plainParts {
			return int(id)
		}
		if numbers[id] == 0 {
			code := id>>idHashBits + plainParts - 1
			valid = valid && code >= partStruct && code <= partMap
			numbers[id], o.parts = len(o.parts), append(o.parts, part{code: byte(code)})
		}
		return numbers[id]
	}
	numberOf(rootID)
	for _, e := range slices.SortedFunc(maps.Keys(edges), compareEdges) {
		from, to := numberOf(e.from), numberOf(e.to)
		p := o.parts[from]
		switch {
		case from < plainParts:
			return nil
		case p.code == partStruct:
			p.fields = append(p.fields, outlinedField{e.label, to})
		case p.code == partMap:
			p.key, p.elem = numberOf(typeID(e.label)), to
		default:
			p.length, p.elem = uint64(e.label), to
		}
		o.parts[from] = p
	}
	if !valid {
		return nil
	}
	return o
}

func compareEdges(a, b edge) int {
	return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.label, b.label), cmp.Compare(a.to, b.to))
}

// AddSketch stores a sketch of the outline full in o. Every release can decode the result, because the sketch is encoded
// as the names of a struct's fields.
func (o *Outline) AddSketch(full *Outline) {
	var s sketch
	for e := range full.edges() {
		s.toggle(e)
	}
	p := part{code: partStruct}
	for _, c := range s {
		for _, word := range c {
			p.fields = append(p.fields, outlinedField{name: word})
		}
	}
	o.parts = append(o.parts, p)
	o.parts[plainParts].addField(sketchName, len(o.parts)-1)
}

// Expand returns the full outline of which o has a sketch, or o itself if it has none. own is this program's full outline.
// If the two programs differ too much, Expand returns o and false.
func (o *Outline) Expand(own *Outline) (_ *Outline, ok bool) {
	f := o.parts[plainParts].field(hashName(sketchName))
	if f == nil {
		return o, true
	}
	var s sketch
	words := o.parts[f.part].fields
	if len(words) != len(s)*len(cell{}) {
		return o, false
	}
	for i, word := range words {
		s[i/len(cell{})][i%len(cell{})] = word.name
	}
	edges := own.edges()
	for e := range edges {
		s.toggle(e)
	}
	if !s.drain(func(e edge) { edges[e] = !edges[e] }) {
		return o, false
	}
	maps.DeleteFunc(edges, func(_ edge, has bool) bool { return !has })
	full := fromEdges(edges)
	return cmp.Or(full, o), full != nil
}

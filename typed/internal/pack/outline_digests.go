package pack

import (
	"cmp"
	"crypto/sha256"
	"slices"
)

// A reader that differs too much to expand a sketch can still tell which named types are the same in both programs. For
// that, the outline has digests of the types that it omits. If there is no room for one digest each, several types share one.

const (
	digestsName = "\xc1digests"
	// An encoded digest takes digestBytes, and the list of digests takes at most digestsOverhead more.
	digestBytes, digestsOverhead = 5, 12
)

// AddDigests stores digests of the types that o omits from the outline full. They take at most room bytes, but there is
// at least one digest.
func (o *Outline) AddDigests(full *Outline, room int) {
	omitted, p := o.omitted(), part{code: partStruct}
	for _, sum := range full.digests(omitted, max(1, min(len(omitted), (room-digestsOverhead)/digestBytes))) {
		p.fields = append(p.fields, outlinedField{name: sum})
	}
	o.parts = append(o.parts, p)
	o.parts[plainParts].addField(digestsName, len(o.parts)-1)
}

// NameSet is a set of the names in an [Outline].
type NameSet map[uint32]bool

// Has reports whether the set contains a name.
func (s NameSet) Has(name []byte) bool { return s[hashName(name)] }

// Unknown returns the names of the types that o omits, except those that its digests show to be the same as in own.
func (o *Outline) Unknown(own *Outline) NameSet {
	var theirs []outlinedField
	if f := o.parts[plainParts].field(hashName(digestsName)); f != nil {
		theirs = o.parts[f.part].fields
	}
	omitted, unknown := o.omitted(), NameSet{}
	ours := own.digests(omitted, max(1, len(theirs)))
	for i, name := range omitted {
		at := i % len(ours)
		unknown[name] = len(theirs) == 0 || ours[at] != theirs[at].name
	}
	return unknown
}

// omitted returns the hashes of the names for which o has no type.
func (o *Outline) omitted() (names []uint32) {
	for _, f := range o.parts[plainParts].fields {
		if f.part == partAny {
			names = append(names, f.name)
		}
	}
	return names
}

// digests returns n digests, among which the named types are dealt in turn. A name without a type changes no digest.
func (o *Outline) digests(names []uint32, n int) []uint32 {
	sums, cache := make([]uint32, n), map[int]uint32{}
	for i, name := range names {
		f := o.parts[plainParts].field(name)
		if f == nil || f.part == partAny {
			continue
		}
		if _, cached := cache[f.part]; !cached {
			cache[f.part] = o.digest(f.part)
		}
		sums[i%n] = sums[i%n]*31 + cache[f.part]
	}
	return sums
}

// digest hashes a type, and all types that it refers to. Neither the names of types nor the order of fields count.
func (o *Outline) digest(number int) uint32 {
	var b []byte
	reached, places := []int{number}, map[int]int{number: 0}
	refer := func(number int) {
		if _, known := places[number]; !known {
			places[number], reached = len(reached), append(reached, number)
		}
		b = be.AppendUint32(b, uint32(places[number]))
	}
	byName := func(a, b outlinedField) int { return cmp.Compare(a.name, b.name) }
	for i := 0; i < len(reached); i++ {
		p := &o.parts[reached[i]]
		b = be.AppendUint64(append(b, p.code), p.length+uint64(len(p.fields)))
		refer(p.key)
		refer(p.elem)
		for _, f := range slices.SortedFunc(slices.Values(p.fields), byName) {
			b = be.AppendUint32(b, f.name)
			refer(f.part)
		}
	}
	sum := sha256.Sum256(b)
	return be.Uint32(sum[:])
}

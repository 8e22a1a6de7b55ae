package pack

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"
)

// Inspection searches a value for properties that encoding would lose, such as shared memory and time zones. It does
// not look inside values that marshal themselves.
type Inspection struct {
	foreign bool
	// dropped is an error message about a field whose value the user's custom codec loses. It is empty if no such field
	// was found.
	dropped string
	// budget is how many more nested values the inspection may visit. A negative budget means that it has given up.
	budget int
	depth  int
	// spans holds the memory ranges of all visited pointers, maps and slices.
	spans  []span
	losses map[string]bool

	// copies holds point-in-time copies of the elements of large maps and slices. Inspecting the copies can be
	// deferred, because commands modify only the originals. See [Draft.Inspect].
	copies map[collection]reflect.Value
	// later holds the postponed inspections of large maps and slices. [Inspection.Losses] runs them.
	later []func()
}

// span is the memory that a pointer, map or slice refers to.
type span struct {
	from, to uintptr
	at       *spot
}

// spot is a node in the tree of an inspected type's field paths, such as "State.Users[].Name". All elements of a
// collection share one spot. Paths contain no map keys, because keys may be secret.
type spot struct {
	place
	typ   *Type
	outer *spot
	// inner holds the child nodes, which are created on demand. A struct has one for each field. A pointer, list or map
	// has one for its element type.
	inner     []*spot
	keysTried int
}

const (
	// maxLosses is the maximum number of messages that [Inspection.Losses] returns.
	maxLosses = 5
	// maxFound limits how many problems an inspection collects. Only the first few, in sorted order, are reported.
	maxFound = 1000
	// maxKeysTried limits how many map keys or values are tested with an encoding round trip, which is expensive. The
	// limit applies to each field path, such as "State.Users[]".
	maxKeysTried = 1000
)

// Inspect searches *v for anything that encoding and decoding would lose, such as pointer aliasing and time zones. It
// returns nil if *v is cyclic, or if the number of nested values exceeds the limit. The caller may modify *v once
// Inspect has returned.
func (t *Type) Inspect(v any, limit int) *Inspection { return t.inspect(v, limit, nil) }

func (t *Type) inspect(v any, limit int, copies map[collection]reflect.Value) *Inspection {
	in := &Inspection{foreign: t.rules.Foreign, budget: limit, losses: map[string]bool{}}
	in.copies = copies
	root, at := reflect.ValueOf(v), &spot{place: place{path: t.name}, typ: t}
	in.refer(at, root)
	in.value(at, root.Elem())
	if in.budget < 0 {
		return nil
	}
	return in
}

// Losses finishes the inspection, and returns messages for the first few problems found, such as aliased pointers that
// decoding would separate. Each message names a field, and says how to fix it.
func (in *Inspection) Losses() []string {
	for _, visit := range in.later {
		visit()
	}
	slices.SortFunc(in.spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	shared := map[[2]*spot]bool{}
	// last is the memory range with the highest end address so far. A range that starts before that address overlaps
	// it.
	var last span
	for _, s := range in.spans {
		if s.from < last.to && len(shared) < maxFound {
			shared[[2]*spot{last.at, s.at}] = true
		}
		if s.to > last.to {
			last = s
		}
	}
	for pair := range shared {
		a, b := pair[0].path, pair[1].path
		both := min(a, b) + " and " + max(a, b)
		if a == b {
			both = "two values of " + a
		}
		in.losses[both+" share memory, and a restart separates them: store a copy or an id, or tag the "+
			"field `codec:\",unshared\"` if no command changes that memory"] = true
	}
	return slices.Sorted(maps.Keys(in.losses))[:min(len(in.losses), maxLosses)]
}

func (in *Inspection) lose(at *spot, text string) {
	if len(in.losses) < maxFound {
		in.losses[at.path+text] = true
	}
}

func (in *Inspection) value(at *spot, v reflect.Value) {
	t := at.typ
	in.budget--
	if in.depth > 2*maxLastingDepth {
		in.budget = -1
	}
	if t.inert || in.budget < 0 {
		return
	}
	if k := v.Kind(); k == reflect.Pointer || k == reflect.Map || k == reflect.Slice {
		if v.IsNil() {
			return
		}
		in.refer(at, v)
		if k != reflect.Pointer && v.Len() >= large && in.postpone(at, v) {
			return
		}
	}
	for i := range t.lost {
		if !v.FieldByIndex(t.lost[i].index).IsZero() {
			in.lose(at, "."+t.lost[i].goName+" is not saved by the methods of the field that is embedded "+
				"beside it: write them for the outer type, or tag it `codec:\"-\"` if it may be lost")
		}
	}
	in.depth++
	in.parts(at, v)
	in.depth--
}

// postpone tries to defer inspecting the map or slice v until [Inspection.Losses]. Since v may change, that works only
// if in.copies has a copy of it. On false, the caller must inspect v now.
func (in *Inspection) postpone(at *spot, v reflect.Value) bool {
	t := at.typ
	if t.form != formList && t.form != formMap {
		return false
	}
	elems, copied := in.copies[collectionOf(t, v)]
	if !copied || (t.form == formMap && t.key.hasOwnPart()) {
		if !t.elem.flat && !t.elem.inert {
			in.spans = slices.Grow(in.spans, min(v.Len(), in.budget))
		}
		return false
	}
	in.later = append(in.later, func() {
		for i := range elems.Len() {
			in.value(at.enter(0), elems.Index(i))
		}
	})
	return true
}

func (in *Inspection) parts(at *spot, v reflect.Value) {
	switch t := at.typ; t.form {
	case formTime:
		in.zone(at, timeIn(v), in.foreign)
	case formBinary:
		if t.own.wrapsTime {
			in.zone(at, timeIn(v), true)
		}
		in.tryCodec(at, v)
	case formString:
		in.tryString(at, v)
	case formPointer:
		in.value(at.enter(0), v.Elem())
	case formList:
		for i := 0; i < v.Len() && !t.elem.inert && in.budget >= 0; i++ {
			in.value(at.enter(0), v.Index(i))
		}
	case formMap:
		in.entries(at, v)
	case formTable:
		if tree := TableIn(v).tree; tree != nil {
			in.refer(at, reflect.ValueOf(tree))
		}
	case formStruct:
		for i := range t.fields {
			if f := &t.fields[i]; !f.typ.inert {
				in.value(at.enter(i), v.FieldByIndex(f.index))
			}
		}
	}
}

// enter extends the field path s by one step, for example from "State" to "State.Users", and caches the result. For a
// struct, i selects the field. For a pointer, list or map, i is 0 and the step leads to the elements.
func (s *spot) enter(i int) *spot {
	if s.inner == nil {
		s.inner = make([]*spot, max(len(s.typ.fields), 1))
	}
	if s.inner[i] != nil {
		return s.inner[i]
	}
	next := &spot{place: s.inside(), typ: s.typ.elem, outer: s}
	switch s.typ.form {
	case formPointer:
		next.path = s.path
	case formStruct:
		f := &s.typ.fields[i]
		next.path, next.typ, next.unshared = s.path+"."+f.goName, f.typ, s.unshared || f.unshared
	}
	s.inner[i] = next
	for outer := s; outer != nil; outer = outer.outer {
		// If a type contains itself, link back to its existing node, to keep the tree finite.
		if outer.typ == next.typ && outer.unshared == next.unshared {
			s.inner[i] = outer
		}
	}
	return s.inner[i]
}

func (in *Inspection) entries(at *spot, v reflect.Value) {
	t := at.typ
	ownKeys := !in.foreign && t.key.hasOwnPart()
	key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	for i := v.MapRange(); in.budget >= 0 && i.Next(); {
		if ownKeys && at.keysTried < maxKeysTried {
			at.keysTried++
			key.SetIterKey(i)
			if !comesBackEqual(t.key, key) {
				in.lose(at, " has a key that changes when it is decoded, so it is not found after a "+
					"restart: use strings or integers as keys")
			}
		} else if t.key.form == formString && !t.key.inert {
			key.SetIterKey(i)
			in.tryString(at, key)
		} else if t.elem.inert {
			return
		}
		elem.SetIterValue(i)
		in.value(at.enter(0), elem)
	}
}

// hasOwnPart reports whether the map key type t is or contains a type with its own marshaling methods.
func (t *Type) hasOwnPart() bool {
	return t.form == formBinary || (t.form == formList && t.elem.hasOwnPart()) ||
		slices.ContainsFunc(t.fields, func(f field) bool { return f.typ.hasOwnPart() })
}

func comesBackEqual(t *Type, key reflect.Value) (equal bool) {
	// Treat a panic as "not equal". Comparing the map keys panics if UnmarshalBinary has put an incomparable value,
	// such as a slice, into an interface field.
	defer func() { _ = recover() }()
	again := reflect.New(key.Type())
	b, err := t.Append(nil, key.Addr().Interface())
	return err == nil && t.Decode(b, again.Interface()) == nil && again.Elem().Equal(key)
}

// zone reports a problem if encoding and decoding would change the time zone of t. keepsOffset says whether the
// encoding preserves at least the UTC offset.
func (in *Inspection) zone(at *spot, t *time.Time, keepsOffset bool) {
	if losesZone(t, keepsOffset) {
		in.lose(at, " is a time in a zone, which a restart loses: store its UTC(), and the name of the "+
			"zone if you need it")
	}
}

// refer records the memory range of a pointer, map or slice. A slice's range covers its whole capacity, because append
// may write there.
func (in *Inspection) refer(at *spot, v reflect.Value) {
	size := uintptr(1)
	switch v.Kind() {
	case reflect.Pointer:
		size = v.Type().Elem().Size()
	case reflect.Slice:
		size = v.Type().Elem().Size() * uintptr(v.Cap())
	}
	if size > 0 && !at.unshared {
		in.spans = append(in.spans, span{v.Pointer(), v.Pointer() + size, at})
	}
}

package pack

import "fmt"

// Lookup says whether an [Outline] has a field.
type Lookup uint8

const (
	// FieldFound means that the outline describes the field.
	FieldFound Lookup = iota
	// FieldMissing means that the program lacks the field.
	FieldMissing
	// FieldUnknown means that the outline omits a type on the way to the field.
	FieldUnknown
)

// Layout describes the types on the way to a field of the state, as far as they decide the keys of an index. So it shows
// each pointer, but not the width of a number. The path holds stored names, and has none for the elements of a collection.
func (o *Outline) Layout(path []string) (layout string, _ Lookup) {
	p := &o.parts[plainParts]
	for _, name := range append([]string{""}, path...) {
		f := p.field(hashName(name))
		if f == nil {
			return "", FieldMissing
		}
		p = &o.parts[f.part]
		// The depth is limited, because a type may be its own element.
		for depth := 0; depth < maxLastingDepth && p.hasElement(); depth++ {
			layout += fmt.Sprint(p.code, " ")
			p = &o.parts[p.elem]
		}
		if p.code == partAny {
			return "", FieldUnknown
		}
		layout += "."
	}
	switch {
	case p.code >= partInt8 && p.code < partFloat32:
		return layout + "integer", FieldFound
	case p.code == partFloat32, p.code == partFloat64:
		return layout + "float", FieldFound
	}
	return fmt.Sprint(layout, p.code, p.length), FieldFound
}

func (p *part) hasElement() bool { return p.code > partStruct && p.code != partByteArray }

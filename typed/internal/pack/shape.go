package pack

import (
	"reflect"
	"slices"
)

// Shape describes how the values of a Go type are stored. It is a tree of plain data, which
// survives encoding/json.
type Shape struct {
	Kind Kind
	// Name is the package-qualified name of the Go type, if it has one. It is not part of encoded values.
	Name string `json:",omitempty"`
	// Bits is the width of a number. It is 64 for int and uint, on every machine.
	Bits int `json:",omitempty"`
	// Array is true if a list or byte string is a Go array, which has the fixed length Len and is never nil.
	Array bool `json:",omitempty"`
	Len   int  `json:",omitempty"`
	// Up identifies, for KindRecursive, the enclosing shape that recurs: 1 is the parent, 2 the grandparent, and so on.
	Up     int          `json:",omitempty"`
	Key    *Shape       `json:",omitempty"` // key of a map
	Elem   *Shape       `json:",omitempty"` // element of a pointer, list or map
	Fields []FieldShape `json:",omitempty"` // fields of a struct, sorted by name
	// Always is true if the encoding of a command's argument includes a field of this type even when the field is zero.
	// Most zero fields are omitted.
	Always bool `json:"-"`
}

// FieldShape describes a stored field. The fields of an embedded struct count as fields of the outer struct.
type FieldShape struct {
	Name   string // the name in the encoding
	GoName string
	Shape  *Shape
	Tag    reflect.StructTag `json:"-"`
}

// Kind is the category of the type that a [Shape] describes, such as integer, list or struct.
type Kind string

// The kinds of shapes.
const (
	KindBool    Kind = "bool"
	KindInt     Kind = "int"
	KindUint    Kind = "uint"
	KindFloat   Kind = "float"
	KindString  Kind = "string"
	KindBytes   Kind = "bytes"
	KindTime    Kind = "time"
	KindOwn     Kind = "own" // the type encodes itself, so only its Name is known
	KindPointer Kind = "pointer"
	KindList    Kind = "list"
	KindMap     Kind = "map"
	KindStruct  Kind = "struct"
	// KindRecursive is a reference back to an enclosing type, in a type that contains itself. Shape.Up says which one.
	KindRecursive Kind = "recursive"
)

var kinds = map[form]Kind{
	formBool: KindBool, formInt: KindInt, formUint: KindUint, formFloat32: KindFloat,
	formFloat64: KindFloat, formString: KindString, formBytes: KindBytes, formTime: KindTime,
	formBinary: KindOwn, formPointer: KindPointer, formList: KindList, formMap: KindMap,
	formStruct: KindStruct, formTable: KindMap,
}

// Shape describes how the values of t are stored. goType is the type that t was compiled from. If a custom codec
// encodes the values ([Rules.Foreign]), the stored field names may differ from those in the result.
func (t *Type) Shape(goType reflect.Type) *Shape { return t.shape(goType, nil) }

func (t *Type) shape(goType reflect.Type, around []reflect.Type) *Shape {
	if t.form == formTable {
		goType = t.goMap
	}
	s := &Shape{Kind: kinds[t.form]}
	if goType.PkgPath() != "" {
		s.Name = goType.String()
	}
	if i := slices.Index(around, goType); i >= 0 && s.Name != "" {
		s.Kind, s.Up = KindRecursive, len(around)-i
		return s
	}
	around = append(around, goType)
	switch s.Kind {
	case KindInt, KindUint, KindFloat:
		s.Bits = goType.Bits()
		if goType.Kind() == reflect.Int || goType.Kind() == reflect.Uint {
			s.Bits = 64
		}
	case KindOwn:
		s.Always = t.own.zeroDiffers
	case KindBytes, KindList:
		s.Array = goType.Kind() == reflect.Array
		if s.Array {
			s.Len = goType.Len()
		}
		if s.Kind == KindList {
			s.Elem = t.elem.shape(goType.Elem(), around)
			s.Always = s.Array && s.Elem.Always
		}
	case KindPointer:
		s.Elem = t.elem.shape(goType.Elem(), around)
	case KindMap:
		s.Key, s.Elem = t.key.shape(goType.Key(), around), t.elem.shape(goType.Elem(), around)
	case KindStruct:
		for _, f := range t.fields {
			goField := goType.FieldByIndex(f.index)
			s.Fields = append(s.Fields,
				FieldShape{f.name, goField.Name, f.typ.shape(goField.Type, around), goField.Tag})
		}
		s.Always = slices.ContainsFunc(s.Fields, func(f FieldShape) bool { return f.Shape.Always })
	}
	return s
}

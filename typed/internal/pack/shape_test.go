package pack

import (
	"net/netip"
	"reflect"
	"testing"
	"time"
)

type shapedID struct{ ID uint16 }

type shapedTree struct {
	shapedID
	Title    string `codec:"Name"`
	Skipped  int    `codec:"-"`
	Children []*shapedTree
	Sum      [4]byte
	Seen     map[int]time.Time
	From     netip.Addr
}

func shapeFor[T any](t testing.TB) *Shape {
	compiled, err := Compile(reflect.TypeFor[T](), Rules{})
	if err != nil {
		t.Fatal(err)
	}
	return compiled.Shape(reflect.TypeFor[T]())
}

func TestShapeSaysWhatIsStored(t *testing.T) {
	itself := &Shape{Kind: KindRecursive, Name: "pack.shapedTree", Up: 3}
	want := &Shape{Kind: KindStruct, Name: "pack.shapedTree", Fields: []FieldShape{
		{"Children", "Children", &Shape{Kind: KindList,
			Elem: &Shape{Kind: KindPointer, Elem: itself}}, ""},
		{"From", "From", &Shape{Kind: KindOwn, Name: "netip.Addr"}, ""},
		{"ID", "ID", &Shape{Kind: KindUint, Bits: 16}, ""},
		{"Name", "Title", &Shape{Kind: KindString}, `codec:"Name"`},
		{"Seen", "Seen", &Shape{Kind: KindMap, Key: &Shape{Kind: KindInt, Bits: 64},
			Elem: &Shape{Kind: KindTime, Name: "time.Time"}}, ""},
		{"Sum", "Sum", &Shape{Kind: KindBytes, Array: true, Len: 4}, ""},
	}}
	if got := shapeFor[shapedTree](t); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

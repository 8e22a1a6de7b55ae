package fsm_test

import (
	"bytes"
	"fmt"
	"io"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Store the structs of a map by pointer, at every depth of the state. go-msgpack 2.1.5 decodes all values of a
// map[string]Shelf through one variable, so the restored shelves would share one Stock and one Tags.
type Warehouse struct {
	Shelves map[string]*Shelf
}

// Only exported fields are encoded. Avoid fields of type any, whose numbers and strings can come back as other types.
type Shelf struct {
	Stock map[string]int
	Tags  []string
}

// Canonical sorts the keys of maps, so that equal states have equal bytes. WriteExt tells strings from byte slices.
var msgpack = func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.Canonical = true
	return h
}()

// encode is for Snapshot, which returns the result as fsm.Bytes.
func (w *Warehouse) encode() (b []byte, err error) {
	err = codec.NewEncoderBytes(&b, msgpack).Encode(w)
	return b, err
}

// decodeWarehouse is for Restore. It makes a new value, because decoding into the old state would keep that state's keys.
func decodeWarehouse(r io.Reader) (*Warehouse, error) {
	w := new(Warehouse)
	return w, codec.NewDecoder(r, msgpack).Decode(w)
}

// This example encodes a state with go-msgpack, in a way that restores it unchanged.
func Example_msgpack() {
	state := &Warehouse{Shelves: map[string]*Shelf{
		"a": {Stock: map[string]int{"tea": 2}, Tags: []string{"dry"}},
		"b": {Stock: map[string]int{"milk": 5}, Tags: []string{"cold"}},
	}}
	snapshot, err := state.encode()
	if err != nil {
		panic(err)
	}
	restored, err := decodeWarehouse(bytes.NewReader(snapshot))
	if err != nil {
		panic(err)
	}
	restored.Shelves["a"].Stock["tea"]++
	fmt.Println(*restored.Shelves["a"])
	fmt.Println(*restored.Shelves["b"])
	// Output:
	// {map[tea:3] [dry]}
	// {map[milk:5] [cold]}
}

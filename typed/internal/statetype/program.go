package statetype

import "github.com/jraft-go/jraft/typed/internal/btree"

// EncoderIDs identifies the methods MarshalBinary of the values in the state's Maps.
func (t *Type) EncoderIDs() btree.Program { return t.packed.EncoderIDs() }

package fsm_test

import (
	"bytes"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestMsgpackExampleRestoresEveryState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state := new(rapid.Make[Warehouse]().Draw(t, "state"))
		snapshot, err := state.encode()
		require.NoError(t, err)

		restored, err := decodeWarehouse(bytes.NewReader(snapshot))
		require.NoError(t, err)
		require.Equal(t, state, restored)
		again, err := restored.encode()
		require.NoError(t, err)
		require.Equal(t, snapshot, again)
	})
}

// If this test fails after an upgrade of go-msgpack, update the warnings in this package and in the manual.
func TestMsgpackCorruptsAMapOfStructs(t *testing.T) {
	shelves := map[string]Shelf{"a": {Stock: map[string]int{"tea": 2}}, "b": {Stock: map[string]int{"milk": 5}}}
	var snapshot []byte
	require.NoError(t, codec.NewEncoderBytes(&snapshot, msgpack).Encode(shelves))

	var restored map[string]Shelf
	require.NoError(t, codec.NewDecoderBytes(snapshot, msgpack).Decode(&restored))
	require.Equal(t, map[string]int{"tea": 2, "milk": 5}, restored["a"].Stock)
}

package rafttest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTextOfACyclicResultEnds(t *testing.T) {
	list, table := []any{7, nil}, map[string]any{"n": 7}
	list[1], table["self"] = list, table
	require.Equal(t, "[0] = 7", text(list))
	require.Contains(t, text(table), `["n"] = 7`)
}

package client

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHintsAreBounded(t *testing.T) {
	var m members
	for i := range maxHints + 10 {
		m.rememberLeader(strconv.Itoa(i), 1)
	}
	require.Equal(t, maxHints, len(m.leaders))
	require.NotZero(t, m.leaders[strconv.Itoa(maxHints+9)])
}

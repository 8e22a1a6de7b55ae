package datadir

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGoldenResults(t *testing.T) {
	table, err := Dir{Path: "testdata/v1", ReadOnly: true}.LoadResults()
	require.NoError(t, err)
	require.Equal(t, []byte{1}, table)
}

func TestDamagedResultsAreRejected(t *testing.T) {
	for i := range encodeResults([]byte("table")) {
		b := encodeResults([]byte("table"))
		b[i] ^= 1
		for _, damaged := range [][]byte{b, b[:i]} {
			_, err := decodeResults(damaged)
			require.Error(t, err)
		}
	}
}

func FuzzDecodeResults(f *testing.F) {
	f.Add(encodeResults([]byte("table")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if table, err := decodeResults(b); err == nil {
			require.Equal(t, b, encodeResults(table))
		}
	})
}

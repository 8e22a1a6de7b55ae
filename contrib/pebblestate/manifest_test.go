package pebblestate

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzParseSeal(f *testing.F) {
	example := seal{manifest: "MANIFEST-000001", size: 465, checksum: 0xa1d6}
	parsed, ok := parseSeal("seal.MANIFEST-000001.465.0000a1d6")
	require.True(f, ok)
	require.Equal(f, example, parsed)

	f.Add(example.name())
	f.Add("seal.MANIFEST-000001.-1.00000000")
	f.Fuzz(func(t *testing.T, name string) {
		if s, ok := parseSeal(name); ok {
			require.Equal(t, name, s.name())
			require.GreaterOrEqual(t, s.size, int64(0))
		}
	})
}

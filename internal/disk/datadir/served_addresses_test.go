package datadir

import (
	"testing"

	"github.com/stretchr/testify/require"
)

var goldenServed = ServedAddresses{
	"a":      {Stored: "new.example:7000", Given: "old.example:7000"},
	"orders": {Stored: "10.0.0.1:7000", Given: "172.17.0.2:7000", IsTransportAddr: true},
}

func TestGoldenServedAddresses(t *testing.T) {
	all, err := Dir{Path: "testdata/v1", ReadOnly: true}.LoadServed()
	require.NoError(t, err)
	require.Equal(t, goldenServed, all)
}

func TestDamagedServedAddressesAreRejected(t *testing.T) {
	for i := range encodeServed(goldenServed) {
		b := encodeServed(goldenServed)
		b[i] ^= 1
		for _, damaged := range [][]byte{b, b[:i]} {
			all, err := decodeServed(damaged)
			require.Error(t, err)
			require.Empty(t, all)
		}
	}
}

func FuzzDecodeServed(f *testing.F) {
	f.Add(encodeServed(goldenServed))
	f.Fuzz(func(t *testing.T, b []byte) {
		if all, err := decodeServed(b); err == nil {
			require.Equal(t, b, encodeServed(all))
		}
	})
}

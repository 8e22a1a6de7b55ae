package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/raft"
)

func goldenStores(dir string) storesRecord {
	return storesRecord{
		Peer:      "n1",
		Log:       groupLog{location.Place{Kind: location.Bolt, Path: location.Absolute(filepath.Join(dir, "raft", "log.db"))}, "g"},
		Snapshots: location.Place{Kind: location.Custom, Type: "*main.bucket"},
		Earlier:   groupLog{location.Place{Kind: location.Directory, Path: location.Absolute(filepath.Join(dir, "log"))}, "g"},
		IsNew:     true, Reached: logPosition{Group: "g", Term: 3, Index: 70, Life: 1<<63 + 1, Origin: 9},
	}
}

func TestStoresRecordOfVersion1(t *testing.T) {
	r, err := Dir{Path: "testdata/v1", ReadOnly: true}.loadStores()
	require.NoError(t, err)
	require.Equal(t, goldenStores("testdata/v1"), r)

	d := Dir{Path: t.TempDir()}
	require.NoError(t, d.saveStores(goldenStores(d.Path)))
	written, err := os.ReadFile(d.storesPath())
	require.NoError(t, err)
	golden, err := os.ReadFile("testdata/v1/raft-stores")
	require.NoError(t, err)
	require.Equal(t, string(golden), string(written), "the paths inside the directory are relative")
}

func TestStoresRecordDetectsDamage(t *testing.T) {
	data := encodeStores(goldenStores("."))
	for i := range data {
		data[i] ^= 1
		_, err := decodeStores(data)
		require.ErrorIs(t, err, raft.ErrCorrupt, "byte %d", i)
		data[i] ^= 1
	}
	_, err := decodeStores(withChecksum([]byte("JRW2 {}")))
	require.ErrorIs(t, err, raft.ErrFormat)
}

func FuzzDecodeStores(f *testing.F) {
	f.Add([]byte(`{"peer":"n1","log":{"kind":"bbolt","path":"log.db","group":"g"},"reached":{"term":1}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := decodeStores(withChecksum(append([]byte(storesMagic), text...)))
		if err != nil {
			return
		}
		again, err := decodeStores(encodeStores(r))
		require.NoError(t, err)
		require.Equal(t, r, again)
	})
}

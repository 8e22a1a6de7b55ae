package backupfile

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLocateFindsEachBackup(t *testing.T) {
	file := goldenArchive(t)
	found, err := Locate(bytes.NewReader(file))
	require.NoError(t, err)
	for _, g := range goldenGroups {
		require.NoError(t, verify(file[found[g].Offset:][:found[g].Size]))
	}
	for _, other := range [][]byte{packed(file), golden(t), repacked(t, "0 1 2"), repacked(t, "0 3 2 1"), repacked(t, "1 2 3 0")} {
		_, err := Locate(bytes.NewReader(other))
		require.Error(t, err)
	}
}

func FuzzLocate(f *testing.F) {
	f.Add(goldenArchive(f))
	f.Fuzz(func(t *testing.T, file []byte) {
		found, _ := Locate(bytes.NewReader(file))
		for g, at := range found {
			b, err := Open(io.NewSectionReader(bytes.NewReader(file), at.Offset, at.Size))
			require.NoError(t, err)
			require.Equal(t, g, b.Group)
		}
	})
}

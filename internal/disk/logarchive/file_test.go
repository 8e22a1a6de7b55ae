package logarchive

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStoredNames(t *testing.T) {
	for name, want := range map[string]File{
		"archive-00000009-4096":               {Start{Segment: 9}, false, 4096},
		"archive-00000010-4096-77-1000000005": {Start{10, 77, time.Unix(1, 5).UTC()}, true, 4096},
	} {
		got, ok := Parse(name)
		require.True(t, ok, name)
		require.Equal(t, want, got)
	}
}

func FuzzParse(f *testing.F) {
	for _, name := range []string{"archive-00000001-5", "archive-00000001-5-0-0", "archive-00000001--5", "log-00000001.seg"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if file, ok := Parse(name); ok {
			require.Equal(t, name, file.Name())
			require.GreaterOrEqual(t, file.Bytes, int64(0))
		}
	})
}

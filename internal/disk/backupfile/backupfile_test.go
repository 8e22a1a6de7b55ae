package backupfile

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func golden(t testing.TB) []byte {
	b, err := os.ReadFile("../../../snapshot/testdata/v1/export")
	require.NoError(t, err)
	return b
}

func packed(b []byte) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, _ = z.Write(b)
	_ = z.Close()
	return out.Bytes()
}

func verify(file []byte) error {
	b, err := Open(bytes.NewReader(file))
	if err != nil {
		return err
	}
	return snapshot.VerifyExport(b)
}

func TestCompressedOrNot(t *testing.T) {
	want := golden(t)
	for _, file := range [][]byte{want, packed(want), append(packed(want[:9]), packed(want[9:])...)} {
		b, err := Open(bytes.NewReader(file))
		require.NoError(t, err)
		got, err := io.ReadAll(b)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.NoError(t, verify(file))
	}
}

func TestErrorNamesTheFormatOfAWrongFile(t *testing.T) {
	for what, file := range map[string][]byte{
		"empty": nil, "web page": []byte("<html>"), "JSON": []byte(`{"error": "no leader"}`),
		"zstd": []byte("\x28\xb5\x2f\xfd"), "twice": packed(packed(golden(t))),
		"tar archive":  packed(append(make([]byte, 257), "ustar"...)),
		"bzip2 stream": []byte("BZh9 and nothing of the kind"),
		"gzip stream":  append(packed(nil)[:10], 0xff, 0xff),
	} {
		require.ErrorIs(t, verify(file), raft.ErrCorrupt, what)
		require.ErrorContains(t, verify(file), what)
	}
}

func TestDamageIsFoundAnywhere(t *testing.T) {
	sound := golden(t)
	for i := len(sound) - 1; i >= 0; i -= max(len(sound)/100, 1) {
		require.ErrorIs(t, verify(sound[:i]), raft.ErrCorrupt, "cut at %d", i)
		flipped := bytes.Clone(sound)
		flipped[i] ^= 1
		require.Error(t, verify(flipped), "byte %d", i)
	}
}

// A backup that is not compressed passes through unchanged.
func FuzzOpen(f *testing.F) {
	f.Add(golden(f))
	f.Add(packed(golden(f)))
	f.Fuzz(func(t *testing.T, file []byte) {
		err := verify(file)
		if !bytes.HasPrefix(file, []byte(gzipMagic)) && !bytes.HasPrefix(file, []byte(bzip2Magic)) {
			require.Equal(t, snapshot.VerifyExport(bytes.NewReader(file)) == nil, err == nil)
		}
	})
}

package snapshot_test

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/snapshot"
)

func exportOf(t testing.TB, st state) []byte {
	files := mem(1)
	s := open(t, files, "s")
	mustSave(t, files, s, at(5), st)
	var backup bytes.Buffer
	require.NoError(t, s.Export(&backup, at(5)))
	return backup.Bytes()
}

func hold(backup []byte) ([]byte, error) {
	r, err := snapshot.HoldExport(bytes.NewReader(backup))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// FuzzHoldExport holds intact backups with any content. The result is held, and has lost nothing. The fuzzer then
// overwrites a part of the backup, and the hold must not hide that damage.
func FuzzHoldExport(f *testing.F) {
	for _, flags := range []byte{0, format.TypedHeld} {
		stream := append([]byte(format.TypedMagic), format.TypedVersion, flags, 1, 2, 3)
		f.Add(stream, "dir/one", uint16(30), []byte{1})
		f.Add(stream, format.TypedFile, uint16(300), []byte{})
	}
	f.Add([]byte("\xc1type"), "", uint16(0), []byte("JRAFT"))
	f.Fuzz(func(t *testing.T, stream []byte, name string, offset uint16, damage []byte) {
		st := state{"": stream}
		if name == "dir/one" || name == format.TypedFile {
			st[name] = []byte("a file")
		}
		backup := exportOf(t, st)
		held, err := hold(backup)
		flags, isTyped := format.TypedFlags(stream)
		switch {
		case !isTyped:
			require.ErrorIs(t, err, errors.ErrUnsupported)
		case flags&format.TypedHeld != 0:
			require.NoError(t, err)
			require.Equal(t, backup, held)
		case st[format.TypedFile] != nil:
			require.ErrorIs(t, err, errors.ErrUnsupported, "the backup has a file of that name already")
		default:
			require.NoError(t, err)
			st[format.TypedFile] = stream
			st[""] = append([]byte(format.TypedMagic), format.TypedVersion, format.TypedHeld|format.TypedInFile)
			to := open(t, mem(1), "to")
			_, err = to.Import(bytes.NewReader(held))
			require.NoError(t, err)
			got, err := load(to, at(5))
			require.NoError(t, err)
			require.Equal(t, st, got)
		}

		damaged := bytes.Clone(backup)
		copy(damaged[int(offset)%len(damaged):], damage)
		if held, err := hold(damaged); err == nil && snapshot.VerifyExport(bytes.NewReader(damaged)) != nil {
			require.Error(t, snapshot.VerifyExport(bytes.NewReader(held)))
		}
	})
}

package backupfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func sourceOf(backup []byte) Source {
	return func(_ context.Context, g raft.GroupID, w io.Writer) error {
		r, err := snapshot.RenameExport(bytes.NewReader(backup), "shop", g)
		if err == nil {
			_, err = io.Copy(w, r)
		}
		return err
	}
}

func goldenArchive(t testing.TB) []byte {
	b, err := os.ReadFile("testdata/v1/archive.tar")
	require.NoError(t, err)
	return b
}

// verified returns the groups whose backups in an archive are sound.
func verified(file []byte) (groups []raft.GroupID, err error) {
	a, err := OpenArchive(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	defer a.Close()
	var mu sync.Mutex
	err = a.Each(func(b *Backup) error {
		mu.Lock()
		defer mu.Unlock()
		groups = append(groups, b.Group)
		return snapshot.VerifyExport(b)
	})
	slices.Sort(groups)
	return groups, err
}

func numbered(n int) (groups []raft.GroupID) {
	for i := range n {
		groups = append(groups, raft.GroupID(fmt.Sprintf("g%02d", i)))
	}
	return groups
}

func TestArchiveHoldsEveryGroup(t *testing.T) {
	for _, n := range []int{0, 1, concurrency, 2*concurrency + 1} {
		var file bytes.Buffer
		require.NoError(t, WriteArchive(t.Context(), &file, "shop", numbered(n), sourceOf(golden(t))))
		got, err := verified(packed(file.Bytes()))
		require.NoError(t, err)
		require.Equal(t, numbered(n), got)
	}
}

func TestGoldenArchive(t *testing.T) {
	file := goldenArchive(t)
	got, err := verified(file)
	require.NoError(t, err)
	require.Equal(t, []raft.GroupID{"..", "A", "a"}, got)

	for end := 0; end < len(bytes.TrimRight(file, "\x00")); end += 64 { // also between two files
		_, err := verified(file[:end])
		require.ErrorIs(t, err, raft.ErrCorrupt, "cut at %d", end)
	}
	_, err = verified(bytes.Replace(file, []byte(`"version": 1`), []byte(`"version": 2`), 1))
	require.ErrorIs(t, err, raft.ErrFormat)
	_, err = verified(bytes.Replace(file, []byte(`"A"`), []byte(`"B"`), 1))
	require.ErrorContains(t, err, `group A of cluster "shop", which groups.json does not list`)
	_, err = verified(bytes.Replace(file, []byte(`"groups"`), []byte(`"grouqs"`), 1))
	require.ErrorContains(t, err, "does not list")
	_, err = verified(golden(t))
	require.ErrorContains(t, err, "backup of one group")
	require.ErrorContains(t, verify(file), "backup of a Host")
}

// The bubble fails the test if a source is left behind.
func TestOneFailedBackupFailsTheArchive(t *testing.T) {
	sound, flipped, broken := sourceOf(golden(t)), golden(t), errors.New("broken")
	flipped[len(flipped)-20] ^= 1
	for name, bad := range map[string]Source{
		"fails":   func(context.Context, raft.GroupID, io.Writer) error { return broken },
		"damaged": sourceOf(flipped),
		"fails at the end": func(ctx context.Context, g raft.GroupID, w io.Writer) error {
			return errors.Join(sound(ctx, g, w), broken)
		},
		"of another group": func(ctx context.Context, _ raft.GroupID, w io.Writer) error {
			return sound(ctx, "other", w)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := WriteArchive(t.Context(), io.Discard, "shop", numbered(20),
				func(ctx context.Context, g raft.GroupID, w io.Writer) error {
					if g == "g03" {
						return bad(ctx, g, w)
					}
					return sound(ctx, g, w)
				})
			require.ErrorContains(t, err, "group g03", name)
		})
	}
}

func FuzzOpenArchive(f *testing.F) {
	f.Add(goldenArchive(f))
	f.Add(repacked(f, "1 2 0 3"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if got, err := verified(file); err == nil {
			a, _ := OpenArchive(bytes.NewReader(file))
			a.Close()
			require.True(t, slices.Equal(a.Groups, got))
		}
	})
}

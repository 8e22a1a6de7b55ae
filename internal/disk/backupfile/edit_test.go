package backupfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func TestArchiveGoesOnWithoutAGroupThatIsGone(t *testing.T) {
	slow.Test(t)
	all, whole := numbered(concurrency+2), sourceOf(golden(t))
	for _, failing := range [][]raft.GroupID{nil, all[:1], all[3:5], all[len(all)-1:], all} {
		for _, percent := range []int{0, 90, 100} { // that arrives before the failure
			source := func(ctx context.Context, g raft.GroupID, w io.Writer) error {
				if !slices.Contains(failing, g) {
					return whole(ctx, g, w)
				}
				var b bytes.Buffer
				err := whole(ctx, g, &b)
				_, _ = w.Write(b.Bytes()[:b.Len()*percent/100])
				return errors.Join(err, raft.ErrStopped)
			}
			write := func(gap Gap) ([]byte, error) {
				f, err := os.Create(filepath.Join(t.TempDir(), "archive"))
				require.NoError(t, err)
				defer f.Close()
				err = WriteArchiveFile(t.Context(), f, "shop", all, source,
					func(raft.GroupID, error) Gap { return gap })
				file, _ := os.ReadFile(f.Name())
				return file, err
			}
			for gap, missing := range map[Gap][]raft.GroupID{Gone: nil, Missing: failing} {
				file, err := write(gap)
				require.NoError(t, err)
				got, err := verified(file)
				require.NoError(t, err)
				require.Equal(t, all, slices.Sorted(slices.Values(append(got, failing...))))
				a, err := OpenArchive(bytes.NewReader(file))
				require.NoError(t, err)
				require.Equal(t, missing, a.Missing)
			}

			_, err := write(Fatal)
			require.Equal(t, failing != nil, errors.Is(err, raft.ErrStopped))
		}
	}
}

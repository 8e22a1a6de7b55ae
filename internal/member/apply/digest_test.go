package apply

import (
	"context"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
)

type streamAndFiles struct {
	fsm.Bytes
	path string
}

func (s streamAndFiles) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	return errors.Join(w.AddFile("b", s.path), s.Bytes.Save(ctx, w), w.AddFile("a", s.path))
}

// Members of different releases compare their sums, so this value never changes.
func TestSumIsAsDocumented(t *testing.T) {
	state := streamAndFiles{fsm.Bytes("stream"), filepath.Join(t.TempDir(), "file")}
	_, _, err := Sum(t.Context(), state)
	require.ErrorIs(t, err, os.ErrNotExist)

	require.NoError(t, os.WriteFile(state.path, []byte("file"), 0o600))
	sum, size, err := Sum(t.Context(), state)
	require.NoError(t, err)
	require.EqualValues(t, len("stream")+2*len("file"), size)
	require.Equal(t, "46293a5c9e80c8e002d57d00176f7343749c7a7d9d4a62b99491f9f0d46bd6bf",
		hex.EncodeToString(sum[:]))
}

package systems

import (
	"bytes"
	"context"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// zeros is a state machine whose state is a number of zero bytes.
type zeros struct {
	stateless
	n atomic.Int64
}

func (z *zeros) Snapshot() (fsm.Saver, error) { return fsm.Bytes(make([]byte, z.n.Load())), nil }

func (z *zeros) Restore(r fsm.SnapshotReader) error {
	n, err := io.Copy(io.Discard, r)
	z.n.Store(n)
	return err
}

// atEnd is an empty reader that calls the function.
type atEnd func()

func (f atEnd) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

// A disk that a restore has filled has no room for the abort either, and no snapshot is taken until
// that is committed.
func TestLongRestoreThatFillsTheDisk(t *testing.T) {
	isolated(t, []string{"ext4"}, func(t *testing.T, system string) {
		const size = 32 << 20
		startOn := func(dir string, state *zeros) *node.Node {
			o := alone(dir)
			o.StateMachine = state
			n := start(t, o)
			commit(t, n)
			return n
		}
		var source, state zeros
		source.n.Store(size)
		var backup bytes.Buffer
		_, err := startOn(t.TempDir(), &source).Backup(soon(t), &backup)
		require.NoError(t, err)

		disk := mount(t, system, 256)
		n := startOn(disk+"/n1", &state)
		awaitSpare(t, disk+"/n1")
		// Enough for the two copies that a restore checks for. Once the backup is read, another program takes half of the log's room.
		require.NoError(t, os.WriteFile(disk+"/free", make([]byte, 90<<20), 0o600))
		fill(t, disk)
		require.NoError(t, os.Remove(disk+"/free"))

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error)
		late := sync.OnceFunc(func() { assert.NoError(t, os.WriteFile(disk+"/late", make([]byte, 32<<20), 0o600)) })
		go func() { ended <- n.Restore(ctx, io.MultiReader(bytes.NewReader(backup.Bytes()), atEnd(late))) }()
		eventually(t, "the disk is full", func() bool { return n.Status().DiskFull })
		cancel()
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(<-ended))

		commit(t, n) // in the room that the sender's copy has taken
		eventually(t, "a snapshot", func() bool {
			_, err := n.Snapshot(soon(t))
			return err == nil
		})
		require.Zero(t, state.n.Load())

		require.NoError(t, os.Remove(disk+"/other"))
		require.NoError(t, n.Restore(soon(t), &backup))
		require.EqualValues(t, size, state.n.Load())
	})
}

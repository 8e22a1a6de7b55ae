package systems

import (
	"context"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
)

const tableBytes = 12 << 20

// tables is a state machine whose first snapshot has a large stream, and one of its own files.
type tables struct {
	stateless
	path string
}

func (m *tables) Snapshot() (fsm.Saver, error) {
	defer func() { m.path = "" }()
	return table(m.path), nil
}

type table string

func (table) Release() {}

func (path table) Save(_ context.Context, w fsm.SnapshotWriter) error {
	if path == "" {
		return nil
	}
	if _, err := w.Write(make([]byte, tableBytes)); err != nil {
		return err
	}
	return w.AddFile("table", string(path))
}

// mapFile maps a file, and keeps no descriptor.
func mapFile(t *testing.T, name string) []byte {
	f, err := os.Open(name)
	require.NoError(t, err)
	defer f.Close()
	data, err := syscall.Mmap(int(f.Fd()), 0, tableBytes, syscall.PROT_READ, syscall.MAP_SHARED)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, syscall.Munmap(data)) })
	return data
}

// A file that was given to AddFile "may be removed or replaced", and a mapping keeps it readable.
func TestLongMappedFileKeepsItsBytes(t *testing.T) {
	isolated(t, []string{"tmpfs", "ext4", "overlay-on-tmpfs"}, func(t *testing.T, system string) {
		disk := mount(t, system, 128)
		require.NoError(t, os.WriteFile(disk+"/table", make([]byte, tableBytes), 0o600))
		o := alone(disk + "/n1")
		o.StateMachine = &tables{path: disk + "/table"}
		n := start(t, o)
		snapshot := func() {
			commit(t, n)
			_, err := n.Snapshot(soon(t))
			require.NoError(t, err)
		}
		snapshot()
		streams, _ := filepath.Glob(disk + "/n1/snapshot/snap-*/state")
		require.Len(t, streams, 1)
		own, stream := mapFile(t, disk+"/table"), mapFile(t, streams[0])
		require.NoError(t, os.Remove(disk+"/table"))
		for range 4 { // a snapshot waits for the collection before it
			snapshot()
		}
		require.NoError(t, n.Stop(soon(t)))
		require.NoFileExists(t, streams[0])

		debug.SetPanicOnFault(true) // otherwise SIGBUS ends the process
		require.NotPanics(t, func() { require.Zero(t, own[tableBytes-1]) }, "the application's file")
		require.NotPanics(t, func() { require.Zero(t, stream[tableBytes-1]) }, "the stream")
	})
}

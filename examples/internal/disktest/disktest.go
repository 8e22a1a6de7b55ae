// Package disktest tests the examples of state machines that keep their state on disk: in processes
// that are killed, and when a backup is restored.
package disktest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Tally counts votes. A command is the name that gets a vote. Votes returns the count for a name.
type Tally interface {
	fsm.StateMachine
	fsm.BatchApplier
	fsm.Durable
	Votes(name string) (int, error)
	io.Closer
}

// Open opens the tally at path, or creates it.
type Open func(path string) (Tally, error)

// Restore tests that a backup can be restored on a running member, and that the restored state survives a restart.
func Restore(t *testing.T, open Open) {
	t.Parallel()
	dir, ctx := t.TempDir(), t.Context()
	m, err := start(dir, open, func(t Tally) fsm.StateMachine { return t })
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	_, err = m.node.Apply(ctx, []byte("ann"))
	must(err)
	var backup bytes.Buffer
	_, err = m.node.Backup(ctx, &backup)
	must(err)
	_, err = m.node.Apply(ctx, []byte("ann"))
	must(err)
	must(m.node.Restore(ctx, &backup))
	// After a restore, the state machine must report the applied index that the library passed to it. This snapshot
	// fails if it reports the older index that was stored inside the backup.
	_, err = m.node.Snapshot(ctx)
	must(err)
	m.stop()

	m, err = start(dir, open, kept)
	must(err)
	defer m.stop()
	if votes, err := m.tally.Votes("ann"); votes != 1 || err != nil {
		t.Errorf("ann has %d votes, want the one of the backup: %v", votes, err)
	}
}

type member struct {
	tally Tally
	node  *node.Node
}

// start starts a single-member group, and waits until its log is applied. The member compacts its log often and
// completely, so replaying the log can't hide that the state machine has lost data on disk.
func start(dir string, open Open, machine func(Tally) fsm.StateMachine) (*member, error) {
	tally, err := open(filepath.Join(dir, "tally"))
	if err != nil {
		return nil, err
	}
	n, err := node.Start(node.Options{
		ID: "n1", Dir: filepath.Join(dir, "raft"), StateMachine: machine(tally),
		Peers:     []raft.Peer{{ID: "n1", Addr: "localhost:1"}},
		Transport: transport.NewNetwork(1).Transport("localhost:1"),
		Snapshot:  node.SnapshotPolicy{Entries: 20, TrailingEntries: -1},
	})
	if err != nil {
		return nil, err
	}
	_, err = n.Read(context.Background())
	return &member{tally, n}, err
}

func (m *member) stop() {
	_ = m.node.Stop(context.Background())
	_ = m.tally.Close()
}

// kept wraps t in a state machine whose Restore always fails. Tests use it to check that a restarted member uses the
// state on disk instead of restoring a snapshot.
func kept(t Tally) fsm.StateMachine { return neverRestored{t} }

type neverRestored struct{ Tally }

// Restore always returns an error, because a member whose state is already on disk must not restore a snapshot.
func (neverRestored) Restore(fsm.SnapshotReader) error {
	return errors.New("the state was restored, although it is on disk")
}

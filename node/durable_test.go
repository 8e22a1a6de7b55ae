package node_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// database is a state machine that keeps its state itself.
type database struct{ *journal }

func (d database) Applied() (raft.Index, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last, nil
}

// Restore stores the snapshot's index, as [fsm.Durable] demands.
func (d database) Restore(r fsm.SnapshotReader) error {
	err := d.journal.Restore(r)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		d.last = r.Meta().Last.Index
	}
	return err
}

// newDatabases returns a group whose members find their databases again after a restart. Their logs
// are compacted to the entry.
func newDatabases(t *testing.T, size int) (*cluster, map[raft.PeerID]*journal) {
	kept, stores := map[raft.PeerID]*journal{}, boltStores(t)
	return newCluster(t, size, func(o *node.Options) {
		if kept[o.ID] == nil {
			kept[o.ID] = &journal{}
		}
		o.StateMachine = database{kept[o.ID]}
		stores(o)
		o.Snapshot = node.SnapshotPolicy{Entries: 20, TrailingEntries: -1, Keep: 1}
	}), kept
}

// marked takes a snapshot, which is a mark, and waits until the log begins after it.
func (c *cluster) marked(id raft.PeerID) {
	c.t.Helper()
	c.snapshot(c.nodes[id])
	c.eventually(func() bool { return c.nodes[id].Status().First > 50 })
	require.True(c.t, c.nodes[id].Status().Snapshot.Mark)
}

func TestDurableStateIsNeitherRestoredNorAppliedAgain(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newDatabases(t, 3)
		ctx := within(t, 20*time.Second)
		session, err := c.leader().NewSession(ctx)
		require.NoError(t, err)
		for i := range 100 {
			_, err := session.Apply(ctx, number(i))
			require.NoError(t, err)
		}
		c.converge()
		for _, p := range c.peers {
			c.marked(p.ID)
			c.stop(p.ID)
			c.start(p.ID)
		}
		// The sessions still follow from the mark and the entries after it.
		_, err = c.leader().Apply(ctx, number(99), node.Once(session.ID(), 100))
		if err != nil { // the result is lost with the leader that knew it
			require.Equal(t, raft.Committed, raft.OutcomeOf(err), "%v", err)
		}
		c.write(c.leader(), 100, 110)
		require.Len(t, c.converge(), 110)
		for id, m := range c.machine {
			require.Equal(t, int64(110), m.applies.Load(), "%s applies no command again", id)
			require.Zero(t, m.restores.Load()+m.pins.Load(), "%s copies nothing", id)
		}
	})
}

func TestFullSnapshotIsTakenOnlyOnDemand(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, kept := newDatabases(t, 3)
		c.write(c.leader(), 0, 100)
		c.converge()
		f := c.follower().Status().ID
		for _, p := range c.peers {
			c.marked(p.ID)
		}
		c.stop(f)
		kept[f] = &journal{} // the log is there, but the database is lost
		c.start(f)
		c.write(c.leader(), 100, 150)
		require.Len(t, c.converge(), 150)
		require.Equal(t, int64(1), kept[f].restores.Load())
		require.Less(t, kept[f].applies.Load(), int64(100))

		joining := c.join(4)
		c.changed(c.leader(), node.Add(joining[0]))
		c.write(c.leader(), 150, 200)
		require.Len(t, c.converge(), 200)
		require.Equal(t, int64(1), kept["n4"].restores.Load())

		var backup bytes.Buffer
		lead := c.leader()
		_, err := lead.Backup(within(t, 10*time.Second), &backup)
		require.NoError(t, err)
		c.write(lead, 200, 210)
		require.NoError(t, lead.Restore(within(t, 10*time.Second), &backup))
		require.Len(t, c.converge(), 200)
	})
}

func TestStateMachineAheadOfTheLogIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newDatabases(t, 1)
		c.write(c.leader(), 0, 5)
		c.stop("n1")
		o := c.options("n1")
		o.Store, o.Dir = nil, t.TempDir()
		_, err := node.Start(o)
		require.ErrorIs(t, err, raft.ErrLostLog)
		require.ErrorContains(t, err, fmt.Sprintf("up to entry %d", c.machine["n1"].last))
		require.ErrorContains(t, err, "move the data of the state machine away")
	})
}

// The state machine still has the state of the old group, which is one command ahead of the backup.
func TestStateMachineOfAnotherGroupIsRefused(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newDatabases(t, 1)
		c.write(c.leader(), 0, 5)
		var backup bytes.Buffer
		_, err := c.leader().Backup(within(t, 10*time.Second), &backup)
		require.NoError(t, err)
		c.write(c.leader(), 5, 6)
		c.stop("n1")
		o := c.options("n1")
		o.Store, o.Dir = nil, filepath.Join(t.TempDir(), "new")
		_, err = node.Import(o, &backup)
		require.NoError(t, err)
		_, err = node.Start(o)
		require.ErrorIs(t, err, raft.ErrLostLog)
		require.ErrorContains(t, err, "replaced by Recover or Import")
	})
}

// sparse keeps its state in a file of 100 GB, of which it has written only the first bytes: the
// last entry, and how many there were.
type sparse struct {
	fsm.StateMachine // panics: nobody may save or restore the state
	file             *os.File
}

func (s sparse) read() (last raft.Index, commands uint64, err error) {
	var b [16]byte
	_, err = s.file.ReadAt(b[:], 0)
	return raft.Index(binary.BigEndian.Uint64(b[:])), binary.BigEndian.Uint64(b[8:]), err
}

func (s sparse) Apply(e raft.Entry) any {
	_, n, err := s.read()
	if err != nil {
		panic(err)
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(e.Index))
	if _, err := s.file.WriteAt(binary.BigEndian.AppendUint64(b, n+1), 0); err != nil {
		panic(err)
	}
	return n + 1
}

func (s sparse) Applied() (raft.Index, error) {
	last, _, err := s.read()
	return last, errors.Join(err, s.file.Sync())
}

func TestLargeStateIsNotReadAtTheStart(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		file, err := os.Create(filepath.Join(t.TempDir(), "state"))
		require.NoError(t, err)
		defer func() { require.NoError(t, file.Close()) }()
		require.NoError(t, file.Truncate(100e9))
		c := newCluster(t, 1, func(o *node.Options) {
			o.StateMachine = sparse{file: file}
			o.Snapshot = node.SnapshotPolicy{Entries: 20}
		})
		for range 2 {
			for range 50 {
				_, err := c.leader().Apply(within(t, 10*time.Second), []byte("x"))
				require.NoError(t, err)
			}
			c.eventually(func() bool { return c.nodes["n1"].Status().Snapshot.Mark })
			c.stop("n1")
			c.start("n1")
		}
		_, n, err := sparse{file: file}.read()
		require.NoError(t, err)
		require.Equal(t, uint64(100), n)
	})
}

// A member must not return after its group was recovered without it. Its log could be replaced, but
// its database has commands that the group has lost.
func TestDurableMemberExcludedByRecoveryCannotReturn(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, kept := newDatabases(t, 3)
		c.write(c.leader(), 0, 5)
		c.converge()
		c.stop("n1")
		c.write(c.leader(), 5, 15)
		before := c.converge()
		c.stop("n2")
		c.stop("n3")
		n := c.start("n1")
		require.NoError(t, n.ResetPeers(within(t, 10*time.Second), c.peers[:1]))
		c.write(c.leader(), 20, 25)
		c.start("n2")
		_, err := c.leader().ChangePeers(within(t, 10*time.Second), node.Add(c.peers[1]))
		require.ErrorContains(t, err, "did not catch up")
		require.Equal(t, before, kept["n2"].all())
	})
}

// A mark has no state, but the sessions. If they are damaged, the member starts from an older mark.
func TestDamagedMetadataOnlySnapshotIsSkipped(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newDatabases(t, 1)
		c.stop("n1")
		change := c.change
		c.change = func(o *node.Options) {
			change(o)
			o.Snapshot.Keep = 2
		}
		c.start("n1")
		ctx := within(t, 20*time.Second)
		session, err := c.leader().NewSession(ctx)
		require.NoError(t, err)
		for i := range 100 {
			_, err := session.Apply(ctx, number(i))
			require.NoError(t, err)
			if i%50 == 49 {
				c.snapshot(c.leader())
			}
		}
		before := c.converge()
		c.stop("n1")
		marks, err := filepath.Glob(filepath.Join(c.dirs["n1"], "snapshot", "mark-*"))
		require.NoError(t, err)
		require.Greater(t, len(marks), 1)
		files, err := filepath.Glob(filepath.Join(marks[len(marks)-1], "*"))
		require.NoError(t, err)
		for _, name := range files {
			b, err := os.ReadFile(name)
			require.NoError(t, err)
			if filepath.Base(name) != "manifest" && len(b) > 0 {
				b[len(b)/2] ^= 1
				require.NoError(t, os.WriteFile(name, b, 0o600))
			}
		}
		c.start("n1")
		c.write(c.leader(), 100, 110)
		require.Equal(t, before, c.converge()[:100])
		require.Equal(t, int64(110), c.machine["n1"].applies.Load())
	})
}

// Nobody else has the state. The snapshots are undamaged, so it would not help to replace them.
func TestLostDatabaseOfTheOnlyMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, kept := newDatabases(t, 1)
		c.write(c.leader(), 0, 100)
		c.marked("n1")
		c.stop("n1")
		lost := kept["n1"]
		kept["n1"] = &journal{}
		_, err := node.Start(c.options("n1"))
		require.ErrorIs(t, err, raft.ErrCorrupt)
		require.ErrorContains(t, err, "put the data of the state machine back")
		kept["n1"] = lost
		c.start("n1")
		require.Len(t, c.converge(), 100)
	})
}

// The others have only marks when the member returns, and the leader stops at that moment.
func TestBackupIsRestoredWhileADatabaseIsDown(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, kept := newDatabases(t, 4)
		c.write(c.leader(), 0, 50)
		backup := c.backup(c.leader())
		c.converge()
		f := c.follower().Status().ID
		c.stop(f)
		c.write(c.leader(), 50, 100)
		require.NoError(t, c.leader().Restore(within(t, 10*time.Second), bytes.NewReader(backup)))
		c.write(c.leader(), 200, 260)
		c.converge()
		for id := range c.nodes {
			if id != f {
				c.marked(id)
			}
		}
		first := c.leader().Status().ID
		c.start(f)
		c.stop(first)
		c.write(c.leader(), 260, 270)
		require.Len(t, c.converge(), 120)
		c.start(first)
		require.Len(t, c.converge(), 120)
		require.NotZero(t, kept[f].restores.Load())
	})
}

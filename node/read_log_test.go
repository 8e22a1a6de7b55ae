package node_test

import (
	"bytes"
	"context"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func commandsOf(log iter.Seq2[raft.Entry, error]) (commands []string, err error) {
	for e, err := range log {
		if err != nil {
			return commands, err
		}
		commands = append(commands, string(e.Data))
	}
	return commands, nil
}

func applyText(t *testing.T, n *node.Node, command string, opts ...node.ApplyOption) raft.Index {
	t.Helper()
	r, err := n.Apply(t.Context(), []byte(command), opts...)
	require.NoError(t, err)
	return r.Index
}

func requireLog(t *testing.T, n *node.Node, from raft.Index, end error, want ...string) {
	t.Helper()
	got, err := commandsOf(n.ReadLog(t.Context(), from))
	require.ErrorIs(t, err, end)
	require.Equal(t, want, got)
}

type batchedJournal struct{ journal }

func (j *batchedJournal) ApplyBatch(b *fsm.Batch) error {
	for _, e := range b.Entries {
		j.Apply(e)
	}
	return nil
}

func TestReadLogHasWhatTheStateMachineWasGiven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			if o.ID == "n2" {
				o.StateMachine = &batchedJournal{}
			}
		})
		n := c.nodes["n1"]
		applyText(t, n, "a")
		s, err := n.NewSession(t.Context())
		require.NoError(t, err)
		b := applyText(t, n, "b", node.Once(s.ID(), 1))
		applyText(t, n, "b", node.Once(s.ID(), 1))
		require.NoError(t, s.Close(t.Context()))
		_, err = n.Apply(t.Context(), []byte("expired"), node.Once(s.ID(), 2))
		require.ErrorIs(t, err, raft.ErrSessionExpired)
		last := applyText(t, n, "c")
		c.converge()
		for _, n := range c.nodes {
			requireLog(t, n, 0, nil, "a", "b", "c")
			requireLog(t, n, b+1, nil, "c")
			requireLog(t, n, last+1, nil)
		}

		_, err = n.Snapshot(t.Context())
		require.NoError(t, err)
		c.stop("n1")
		requireLog(t, n, 0, raft.ErrStopped)
		n = c.start("n1")
		requireLog(t, n, 0, raft.ErrCompacted, "a")
		requireLog(t, n, last, nil, "c")
	})
}

func TestReadLogEndsAtARestoreOrACompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, func(o *node.Options) { o.Snapshot.Keep = 1 })
		n := c.leader()
		applyText(t, n, "a")
		var backup bytes.Buffer
		_, err := n.Backup(t.Context(), &backup)
		require.NoError(t, err)
		applyText(t, n, "undone")
		require.NoError(t, n.Restore(t.Context(), &backup))
		b := applyText(t, n, "b")
		requireLog(t, n, 0, raft.ErrCompacted, "a", "undone")
		requireLog(t, n, b, nil, "b")

		applyText(t, n, "c")
		_, err = n.Snapshot(t.Context())
		require.NoError(t, err)
		tuning := n.Tuning()
		tuning.Snapshot.TrailingEntries = 1
		require.NoError(t, n.Tune(tuning))
		time.Sleep(time.Second)
		requireLog(t, n, b, raft.ErrCompacted)
		requireLog(t, n, b+1, nil, "c")
	})
}

// laggingStore takes its time over each write.
type laggingStore struct {
	memoryStore
	lag atomic.Int64
}

func (s *laggingStore) Write(batch []logmanager.Write) error {
	time.Sleep(time.Duration(s.lag.Load()))
	return s.memoryStore.Write(batch)
}

func TestFollowLogWaitsForCommandsAndForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stores := map[raft.PeerID]*laggingStore{"n1": {}, "n2": {}, "n3": {}}
		c := newCluster(t, 3, func(o *node.Options) { o.Store = stores[o.ID] })
		lead, n := c.leader(), c.follower()
		id := n.Status().ID
		stores[id].lag.Store(int64(time.Second))
		applyText(t, lead, "a")
		time.AfterFunc(2*time.Second, func() { lead.Submit([]byte("b"), nil) })
		got, err := commandsOf(n.FollowLog(within(t, 4*time.Second), 0))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, []string{"a", "b"}, got)

		for e := range n.FollowLog(t.Context(), 0) {
			require.Equal(t, "a", string(e.Data))
			break
		}
		time.AfterFunc(time.Second, func() { _ = n.Stop(t.Context()) })
		_, err = commandsOf(n.FollowLog(t.Context(), 0))
		require.ErrorIs(t, err, raft.ErrStopped)
	})
}

// readCountingStore counts the entries that are read.
type readCountingStore struct {
	memoryStore
	read atomic.Int64
}

func (s *readCountingStore) Read(g raft.GroupID, lo, hi raft.Index, maxBytes int, dst []raft.Entry) ([]raft.Entry, error) {
	entries, err := s.memoryStore.Read(g, lo, hi, maxBytes, dst)
	s.read.Add(int64(len(entries) - len(dst)))
	return entries, err
}

func TestFollowLogCopiesNewCommandsFromMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &readCountingStore{}
		n := newCluster(t, 1, func(o *node.Options) { o.Store = store }).leader()
		from := applyText(t, n, "old") + 1
		before, got := store.read.Load(), make(chan string)
		for range 3 {
			go func() {
				for e, err := range n.FollowLog(t.Context(), from) {
					if err == nil {
						text := string(e.Data)
						clear(e.Data) // the caller owns the data
						got <- text
					}
				}
			}()
		}
		<-time.After(time.Millisecond)

		for _, command := range []string{"a", "b", "c"} {
			applyText(t, n, command)
			require.Equal(t, []string{command, command, command}, []string{<-got, <-got, <-got})
		}

		require.Equal(t, before, store.read.Load())
	})
}

func TestPageOfReadLogReadsLittleMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &readCountingStore{}
		n := newCluster(t, 1, func(o *node.Options) { o.Store = store }).leader()
		from := applyText(t, n, "first")
		for range 200 {
			applyText(t, n, "next")
		}
		before := store.read.Load()

		for e, err := range n.ReadLog(t.Context(), from) {
			require.NoError(t, err)
			if e.Index == from+9 {
				break
			}
		}

		require.Less(t, store.read.Load()-before, int64(40))
	})
}

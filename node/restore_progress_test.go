package node_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// slowReader reads at most 4 KiB in one election timeout.
type slowReader struct{ fsm.SnapshotReader }

func (r slowReader) Read(p []byte) (int, error) {
	time.Sleep(electionTimeout)
	return r.SnapshotReader.Read(p[:min(len(p), 4<<10)])
}

// slowLoader is a state machine that takes thirty election timeouts to read a snapshot.
type slowLoader struct{ *journal }

func newSlowLoader() slowLoader { return slowLoader{&journal{ballast: 30 * 4 << 10}} }

func (m slowLoader) Restore(r fsm.SnapshotReader) error { return m.journal.Restore(slowReader{r}) }

type slowChecker struct{ slowLoader }

func (slowChecker) CheckBackup(r fsm.SnapshotReader) error {
	_, err := io.Copy(io.Discard, slowReader{r})
	return err
}

func TestLongRestoreCausesNoElection(t *testing.T) {
	for name, machine := range map[string]func() fsm.StateMachine{
		"trial": func() fsm.StateMachine { return newSlowLoader() },
		"check": func() fsm.StateMachine { return slowChecker{newSlowLoader()} },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			var log logBuffer
			c, old, backup := groupWithBackup(t, 3, func(o *node.Options) {
				o.StateMachine, o.Logger = machine(), slog.New(slog.NewTextHandler(&log, nil))
			})
			leader := c.leader()
			term := leader.Status().Term
			done := make(chan error, 1)
			go func() { done <- leader.Restore(t.Context(), bytes.NewReader(backup)) }()

			// A command that waits for the check gives the leader work that it can't finish.
			time.Sleep(5 * electionTimeout)
			_, err := leader.Apply(t.Context(), []byte("before the last chunk"))
			require.NoError(t, err)
			for len(done) == 0 {
				for _, p := range leader.Health().Problems {
					require.False(t, p.Kind == "blocked" || (p.Kind == "stalled" && p.Member == leader.Status().ID), p)
				}
				time.Sleep(electionTimeout)
			}
			require.NoError(t, <-done)
			require.Equal(t, old, c.converge())
			require.Equal(t, term, c.leader().Status().Term)
			require.Equal(t, 1, log.count(`"raft: loading the state from a backup, to check it"`))
			require.Equal(t, 3, log.count(`"raft: loading the state from a backup"`))
		})
	}
}

func TestHungRestoreDeposesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hung atomic.Pointer[raft.PeerID]
		release, cancel := context.WithCancel(t.Context())
		defer cancel()
		c, _, backup := groupWithBackup(t, 3, func(o *node.Options) {
			o.StateMachine = &journal{restoring: func(fsm.SnapshotReader) error {
				if id := hung.Load(); id != nil && *id == o.ID {
					<-release.Done()
				}
				return nil
			}}
		})
		old := c.leader().Status().ID
		hung.Store(&old)
		follower := c.follower()
		require.NoError(t, follower.Restore(t.Context(), bytes.NewReader(backup)))
		c.eventually(func() bool { return follower.Status().Leader.ID != old && follower.Status().Leader.ID != "" })
	})
}

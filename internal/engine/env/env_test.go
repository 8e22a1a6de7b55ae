package env

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// wakeUps counts how often the event loop was woken.
type wakeUps int

func (w *wakeUps) Wake() { *w++ }

func newEnv() (*Env, *wakeUps) {
	e, loop := new(Env), new(wakeUps)
	e.Init("g", "n1", slog.New(slog.DiscardHandler), time.Now(), Tuned{}, loop)
	return e, loop
}

func TestOnlyTheFirstEndCounts(t *testing.T) {
	e, loop := newEnv()
	require.True(t, e.Running())
	require.NoError(t, e.Ended())
	fault := errors.New("the disk is gone")

	e.End(fault)
	e.End(nil)

	<-e.Ending()
	require.False(t, e.Running())
	require.Equal(t, fault, e.Err())
	require.ErrorIs(t, e.Ended(), raft.ErrFailed)
	require.ErrorIs(t, e.Receive(t.Context(), nil), raft.ErrFailed)
	require.EqualValues(t, 1, *loop)
}

func TestStopIsNoFault(t *testing.T) {
	e, _ := newEnv()

	e.End(nil)

	require.NoError(t, e.Err())
	require.Equal(t, raft.ErrStopped, e.Ended())
	require.Equal(t, raft.ErrStopped, context.Cause(e.Life()))
}

func TestPanicFailsTheMember(t *testing.T) {
	e, _ := newEnv()

	func() {
		defer e.Catch("saver")
		panic("out of range")
	}()

	require.ErrorContains(t, e.Err(), "the saver")
	require.ErrorContains(t, e.Err(), "out of range")
}

func TestStopWaitsForGoroutinesAndAdmitsNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _ := newEnv()
		e.Go(func() { time.Sleep(time.Minute) })

		e.WaitForGoroutines()
		e.Go(func() { t.Error("a goroutine has started after the stop") })
		synctest.Wait()

		require.Equal(t, time.Minute, e.Now())
	})
}

func TestErrorNamesOnlyAnotherLeader(t *testing.T) {
	e, _ := newEnv()
	for leader, want := range map[raft.PeerID]raft.PeerID{"": "", "n1": "", "n2": "n2"} {
		e.Leader.Set(raft.Peer{ID: leader})

		var err *raft.Error
		require.ErrorAs(t, e.Wrap("apply", raft.Unknown, raft.ErrBusy), &err)

		require.Equal(t, raft.Error{Op: "apply", Group: "g", Outcome: raft.Unknown, Leader: raft.Peer{ID: want}, Err: raft.ErrBusy}, *err)
	}
}

func TestWatcherWakesOnlyForAnotherLeader(t *testing.T) {
	e, _ := newEnv()
	e.Leader.Set(raft.Peer{ID: "n2"})
	_, changed := e.Leader.Watch()

	e.Leader.Set(raft.Peer{ID: "n2"})
	select {
	case <-changed:
		t.Fatal("the same leader counts as a change")
	default:
	}

	e.Leader.Set(raft.Peer{ID: "n3"})
	<-changed
}

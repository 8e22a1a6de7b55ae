package typed_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

func TestAStaleQuerySeesTheCallersOwnWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue()
		g := rafttest.New(t, 3, q.NewMachine, quiet)
		leader, behind := g.Leader(), raft.PeerID("n1")
		if leader == behind {
			behind = "n2"
		}
		g.Partition([]raft.PeerID{behind})
		var at raft.Index
		job := must(q.enqueue.Do(ctx, g.Node(leader), "one", typed.IndexTo(&at), typed.Key("k")))
		require.Equal(t, job.ID, at)
		_, err := q.next.Do(ctx, g.Node(behind), none{}, node.Mode(node.Stale))
		require.ErrorIs(t, err, errEmpty)
		g.Heal()
		require.Equal(t, job,
			must(q.next.Do(ctx, g.Node(behind), none{}, node.Mode(node.Stale), node.AtLeast(at))))
	})
}

func TestACommandMayExpectATerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue()
		g := rafttest.New(t, 3, q.NewMachine, quiet)
		term := g.Node(g.Leader()).Status().Term
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			must(q.enqueue.Do(ctx, g.Node(id), "in time", typed.ExpectTerm(term)))
		}
		g.PowerLoss()
		g.Restart()
		for _, key := range []string{"", "k"} {
			_, err := q.enqueue.Do(ctx, g.Node(g.Leader()), "late", typed.ExpectTerm(term), typed.Key(key))
			requireFails(t, err, raft.ErrTermChanged, raft.NotAppended)
		}
		require.Len(t, must(q.all.Do(ctx, g.Node("n1"), none{})).Jobs, 3)
		require.Panics(t, func() { q.enqueue.Encode("", typed.ExpectTerm(term)) })
	})
}

func TestATableOfKeysThatFillsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue(typed.KeyLimits(10*time.Second, 4, 0))
		g := rafttest.New(t, 1, q.NewMachine, quiet)
		put := func(key int) error {
			_, err := q.enqueue.Do(ctx, g.Node(g.Leader()), "", typed.Key(fmt.Sprint(key)))
			return err
		}
		warnings := func() (kinds string) {
			for _, f := range g.Node(g.Leader()).Health().Warnings {
				kinds += f.Kind
			}
			return kinds
		}
		for key, want := range []string{"", "", "keys-high", "keys-full"} {
			require.NoError(t, put(key))
			require.Equal(t, want, warnings())
			time.Sleep(time.Second)
		}
		must(g.Node("n1").Snapshot(ctx))
		g.Restart("n1")
		require.Equal(t, "keys-full", warnings())

		delayed, _ := errors.AsType[callerr.Delayed](put(4))
		require.ErrorIs(t, delayed, raft.ErrBusy)
		time.Sleep(delayed.Wait - 2*time.Millisecond)
		require.Error(t, put(4))
		time.Sleep(2 * time.Millisecond)
		require.Equal(t, "keys-high", warnings())
		require.NoError(t, put(4))
		time.Sleep(11 * time.Second)
		require.Empty(t, warnings(), "also without a command that forgets the keys")
	})
}

type urgentJob struct {
	Payload  string
	Priority int
}

func (q *Queue) enqueueUrgent(e raft.Entry, j urgentJob) (Job, error) {
	return q.Enqueue(e, j.Payload)
}

func TestCommandInheritsTheKeysOfTheCommandItReplaces(t *testing.T) {
	ctx, q, plain := t.Context(), newQueue(), newQueue()
	payload := func(j urgentJob) string { return j.Payload[:len(j.Payload)-j.Priority] }
	second := typed.Command(q.App, "second", (*Queue).enqueueUrgent,
		typed.Replaces(q.enqueue, payload))
	third := typed.Command(q.App, "third", (*Queue).Enqueue,
		typed.Replaces(second, func(p string) urgentJob { return urgentJob{Payload: p} }))
	count := typed.Command(q.App, "count", func(*Queue, raft.Entry, urgentJob) (int, error) {
		return 0, nil
	}, typed.Replaces(q.enqueue, payload))
	typed.Command(plain.App, "second", (*Queue).enqueueUrgent)
	d, key := newDirect(t, q.NewMachine()), typed.Key("order-1")
	job := must(q.enqueue.Do(ctx, d, "one", key))

	require.Equal(t, job, must(second.Do(ctx, d, urgentJob{Payload: "one"}, key)))
	require.Equal(t, job, must(third.Do(ctx, d, "one", key)))
	_, err := count.Do(ctx, d, urgentJob{Payload: "one"}, key)
	requireFails(t, err, nil, raft.Committed)
	for _, other := range []urgentJob{{Payload: "two"}, {Payload: "panics", Priority: 99}} {
		_, err = second.Do(ctx, d, other, key)
		require.ErrorIs(t, err, typed.ErrKeyReused)
	}

	without := newDirect(t, plain.NewMachine())
	must(q.enqueue.Do(ctx, without, "one", key))
	_, err = second.Do(ctx, without, urgentJob{Payload: "one"}, key)
	require.ErrorContains(t, err, "which has run")
	require.Equal(t, snapshotOf(without.machines[0]), snapshotOf(d.machines[0]))
}

func TestIncompatibleReplacedCommandIsRefused(t *testing.T) {
	q, same := newQueue(), func(s string) string { return s }
	require.PanicsWithValue(t, `typed.Command "a": the function of Replaces takes a string, and the `+
		`command a typed_test.urgentJob`, func() {
		typed.Command(q.App, "a", (*Queue).enqueueUrgent, typed.Replaces(q.enqueue, same))
	})
	require.Panics(t, func() {
		typed.Command(q.App, "b", (*Queue).Enqueue, typed.Replaces(newQueue().enqueue, same))
	})
}

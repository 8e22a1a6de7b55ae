package typed_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

func TestARetryGetsAnEqualResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue(typed.NoRollback())
		g := rafttest.New(t, 3, q.NewMachine)
		_, refused := q.claim.Do(ctx, g.Node("n1"), "ann", typed.Key("a"))
		require.ErrorIs(t, refused, errEmpty)
		job := must(q.enqueue.Do(ctx, g.Node("n1"), "one", typed.Key("b")))
		retry := func() {
			for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
				_, err := q.claim.Do(ctx, g.Node(id), "ann", typed.Key("a"))
				require.Equal(t, refused, err)
				require.True(t, job == must(q.enqueue.Do(ctx, g.Node(id), "one", typed.Key("b"))))
			}
		}
		retry()
		g.SameState()
		must(g.Node("n1").Snapshot(ctx)) // the others replay their logs
		g.PowerLoss()
		g.Restart()
		retry()
		require.Equal(t, &Queue{Jobs: []Job{job}, Claimed: map[string][]Job{}, Misses: 1},
			must(q.all.Do(ctx, g.Node("n2"), none{})))
	})
}

func TestAKeyBelongsToOneCommand(t *testing.T) {
	ctx, q := t.Context(), newQueue()
	d := newDirect(t, q.NewMachine())
	key := typed.Key(strings.Repeat("long", 1<<16))
	job := must(q.enqueue.Do(ctx, d, "one", key))
	_, err := q.enqueue.Do(ctx, d, "two", key)
	requireFails(t, err, typed.ErrKeyReused, raft.NotAppended)
	_, err = q.claim.Do(ctx, d, "one", key)
	requireFails(t, err, typed.ErrKeyReused, raft.NotAppended)
	require.Equal(t, job, must(q.enqueue.Do(ctx, d, "one", key)))
	require.Equal(t, job, must(q.claim.Do(ctx, d, "ann")))
	_, err = q.claim.Do(ctx, d, "ann")
	require.ErrorIs(t, err, errEmpty)
}

func TestEmptyKeyCountsAsNoKey(t *testing.T) {
	q := newQueue()
	require.Equal(t, q.enqueue.Encode("one"), q.enqueue.Encode("one", typed.Key("")))
}

func TestKeysExpireByTheTimeOfTheLog(t *testing.T) {
	ctx, q := t.Context(), newQueue()
	d := newDirect(t, q.NewMachine())
	first := must(q.enqueue.Do(ctx, d, "one", typed.Key("a")))
	d.pass(time.Hour)
	second := must(q.enqueue.Do(ctx, d, "two", typed.Key("b")))
	d.machines = append(d.machines, restored(q.NewMachine(), d.machines[0]))
	require.Equal(t, first, must(q.enqueue.Do(ctx, d, "one", typed.Key("a"))))
	d.pass(time.Millisecond)
	require.NotEqual(t, first, must(q.enqueue.Do(ctx, d, "one", typed.Key("a"))))
	require.Equal(t, second, must(q.enqueue.Do(ctx, d, "two", typed.Key("b"))))

	with := len(snapshotOf(d.machines[0]))
	d.pass(2 * time.Hour)
	_, _ = q.claim.Do(ctx, d, "")
	require.Less(t, len(snapshotOf(d.machines[0])), with-80, "any command forgets old keys")
}

func TestAFullTableRefusesNewKeysAndForgetsNone(t *testing.T) {
	ctx, q := t.Context(), newQueue(typed.KeyLimits(time.Minute, 2, 0))
	d := newDirect(t, q.NewMachine())
	first := must(q.enqueue.Do(ctx, d, "one", typed.Key("a")))
	must(q.enqueue.Do(ctx, d, "two", typed.Key("b")))
	before := snapshotOf(d.machines[0])
	_, err := q.enqueue.Do(ctx, d, "three", typed.Key("c"))
	requireFails(t, err, raft.ErrBusy, raft.NotAppended)
	require.ErrorContains(t, err, "2 keys of the last 1m0s")
	require.Equal(t, before, snapshotOf(d.machines[0]))
	require.Equal(t, first, must(q.enqueue.Do(ctx, d, "one", typed.Key("a"))))
	must(q.enqueue.Do(ctx, d, "without a key"))
	d.pass(61 * time.Second)
	must(q.enqueue.Do(ctx, d, "three", typed.Key("c")))
}

func TestADroppedResultIsNotAppliedAgain(t *testing.T) {
	ctx, q := t.Context(), newQueue(typed.KeyLimits(0, 0, 10_000))
	d, large := newDirect(t, q.NewMachine()), strings.Repeat("x", 6000)
	must(q.enqueue.Do(ctx, d, large, typed.Key("a")))
	second := must(q.enqueue.Do(ctx, d, large, typed.Key("b")))
	d.machines = append(d.machines, restored(q.NewMachine(), d.machines[0]))
	before := snapshotOf(d.machines[0])
	_, err := q.enqueue.Do(ctx, d, large, typed.Key("a"))
	requireFails(t, err, nil, raft.Committed)
	require.Equal(t, second, must(q.enqueue.Do(ctx, d, large, typed.Key("b"))))
	require.Equal(t, before, snapshotOf(d.machines[1]))
}

// Each release proposes with its own limits, and all apply what any has proposed.
func TestReleasesWithOtherLimitsAgree(t *testing.T) {
	onBothStorages(t, testReleasesWithOtherLimitsAgree)
}

func testReleasesWithOtherLimitsAgree(t *testing.T, on storage) {
	releases := []queueApp{newQueue(typed.KeyLimits(time.Second, 3, 100)),
		newQueue(typed.KeyLimits(5*time.Second, 8, 200)), newQueue()}
	d := newDirect(t, releases[0].NewMachine(), releases[1].NewMachine(), releases[2].NewMachine())
	r, seen := rand.New(rand.NewPCG(1, 2)), map[string]bool{}
	for range 500 {
		i := r.IntN(3)
		_, err := releases[i].enqueue.Do(t.Context(), d, fmt.Sprint(r.IntN(5)/4),
			typed.Key(fmt.Sprint(r.IntN(12))))
		seen[fmt.Sprint(raft.OutcomeOf(err), err == nil, errors.Is(err, raft.ErrBusy))] = true
		d.pass(time.Duration(r.IntN(300)) * time.Millisecond)
		d.machines[i] = on.restored(releases[i], d.machines[r.IntN(3)])
	}
	require.Len(t, seen, 4, "applied, full, reused, and result lost")
	require.Equal(t, snapshotOf(d.machines[0]), snapshotOf(d.machines[2]))
}

func TestErrorTextDoesNotAffectTheState(t *testing.T) {
	release := func(text string) (*typed.App[int], *typed.CommandOf[none, none]) {
		app := typed.New[int](typed.KeyLimits(0, 0, 50))
		return app, typed.Command(app, "count", func(n *int, _ raft.Entry, _ none) (none, error) {
			*n++
			return none{}, errors.New(text)
		})
	}
	terse, count := release("no")
	wordy, _ := release(strings.Repeat("no, ", 10))
	a, b := newDirect(t, terse.NewMachine()), newDirect(t, wordy.NewMachine())
	for i := range 20 {
		_, _ = count.Do(t.Context(), a, none{}, typed.Key(fmt.Sprint(i%8)))
		_, _ = count.Do(t.Context(), b, none{}, typed.Key(fmt.Sprint(i%8)))
	}
	require.Equal(t, digestOf(a.machines[0]), digestOf(b.machines[0]))
}

// flaky fails the attempts that it has errors for. It applies those that may have been applied.
type flaky struct {
	*direct
	errors   []*raft.Error
	attempts int
}

func (f *flaky) Apply(ctx context.Context, cmd []byte, _ ...node.ApplyOption) (node.Result, error) {
	f.attempts++
	if f.attempts > len(f.errors) {
		return f.direct.Apply(ctx, cmd)
	}
	err := f.errors[f.attempts-1]
	if err.Outcome != raft.NotAppended {
		must(f.direct.Apply(ctx, cmd))
	}
	return node.Result{}, err
}

func TestDoRetriesOnlyWithAKey(t *testing.T) {
	type errs = []*raft.Error
	lost := &raft.Error{Outcome: raft.Unknown, Err: raft.ErrLeadershipLost}
	replaced := &raft.Error{Outcome: raft.NotAppended, Err: raft.ErrLeadershipLost}
	busy := &raft.Error{Outcome: raft.NotAppended, Err: raft.ErrBusy}
	stopped := &raft.Error{Outcome: raft.NotAppended, Err: raft.ErrStopped}
	notKept := &raft.Error{Outcome: raft.Committed, Err: errors.New("not kept")}
	for _, c := range []struct {
		key      string
		errors   errs
		cause    error // nil: it succeeds
		outcome  raft.Outcome
		attempts int
	}{
		{"", errs{lost}, raft.ErrLeadershipLost, raft.Unknown, 1},
		{"k", errs{lost, replaced, busy, notKept}, nil, raft.Committed, 5},
		{"k", errs{replaced}, nil, raft.Committed, 2},
		{"", errs{busy}, raft.ErrBusy, raft.NotAppended, 1},
		{"k", errs{busy}, nil, raft.Committed, 2}, // The second attempt has a deadline, and so waits for room.
		{"k", errs{busy, busy}, raft.ErrBusy, raft.NotAppended, 2},
		{"k", errs{replaced, stopped}, raft.ErrStopped, raft.NotAppended, 2},
		{"k", errs{lost, stopped}, raft.ErrStopped, raft.Unknown, 2},
		{"k", errs{replaced, lost, stopped}, raft.ErrStopped, raft.Unknown, 3},
		{"k", errs{notKept, lost, stopped}, raft.ErrStopped, raft.Committed, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue()
			f := &flaky{direct: newDirect(t, q.NewMachine()), errors: c.errors}
			job, err := q.enqueue.Do(t.Context(), f, "one", typed.Key(c.key))
			require.Equal(t, c.attempts, f.attempts, c)
			if c.cause != nil {
				requireFails(t, err, c.cause, c.outcome)
				return
			}
			require.NoError(t, err)
			require.EqualValues(t, 1, job.ID)
		})
	}
}

func TestDoStopsRetryingBeforeTheKeyExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, begun := newQueue(typed.KeyLimits(10*time.Second, 0, 0)), time.Now()
		f := &flaky{direct: newDirect(t, q.NewMachine())}
		for range 1000 {
			f.errors = append(f.errors, &raft.Error{Err: raft.ErrLeadershipLost})
		}
		_, err := q.enqueue.Do(t.Context(), f, "one", typed.Key("k"))
		requireFails(t, err, context.DeadlineExceeded, raft.Unknown)
		require.Equal(t, 5*time.Second, time.Since(begun))
	})
}

func TestEachKeyIsAppliedOnceWhileLeadersFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), newQueue()
		g := rafttest.New(t, 3, q.NewMachine, quiet)
		var clients sync.WaitGroup
		got := make([]Job, 5*30)
		for round := range 5 {
			leader := g.Leader()
			g.SlowDisk(20 * time.Millisecond)
			for i := round * 30; i < round*30+30; i++ {
				n := g.Node(raft.PeerID(fmt.Sprint("n", i%3+1)))
				clients.Go(func() {
					time.Sleep(time.Duration(i%30) * 2 * time.Millisecond)
					got[i] = must(q.enqueue.Do(ctx, n, fmt.Sprint(i), typed.Key(fmt.Sprint(i))))
				})
			}
			time.Sleep(30 * time.Millisecond)
			g.Partition([]raft.PeerID{leader})
			time.Sleep(5 * time.Second)
			g.Heal()
			clients.Wait()
		}
		require.ElementsMatch(t, got, must(q.all.Do(ctx, g.Node("n1"), none{})).Jobs)
		failed := uint64(0)
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			failed += g.Node(id).Metrics().FailedCommands["leadership-lost"]
		}
		require.NotZero(t, failed, "no attempt was lost")
	})
}

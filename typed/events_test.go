package typed_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// recorder keeps the calls of a delivery that have succeeded.
type recorder[T any] struct {
	down  atomic.Bool
	mu    sync.Mutex
	calls [][]typed.Event[T]
}

func (r *recorder[T]) send(_ context.Context, _ string, events []typed.Event[T]) error {
	if r.down.Load() {
		return errDown
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, events)
	return nil
}

func (r *recorder[T]) batches() [][]typed.Event[T] {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.calls)
}

func (r *recorder[T]) events() []typed.Event[T] { return slices.Concat(r.batches()...) }

func schemaOfRelease7() string { return string(must(os.ReadFile("testdata/v1/schema"))) }

// payer is a release of a program whose events have the type E.
type payer[E any] struct {
	*typed.App[payerState[E]]
	pay      *typed.CommandOf[[]int, none]
	payments *typed.FeedOf[E]
	sent     recorder[E]
}

type payerState[E any] struct{ Payments typed.Log[E] }

func newPayer[E any](event func(amount int) E) *payer[E] {
	b := &payer[E]{App: typed.New[payerState[E]]()}
	b.pay = typed.Command(b.App, "pay", func(s *payerState[E], e raft.Entry, amounts []int) (none, error) {
		for _, amount := range amounts {
			s.Payments.Append(e, "", event(amount))
		}
		return none{}, nil
	})
	b.payments = typed.Feed(b.App, "payments", func(s *payerState[E]) *typed.Log[E] { return &s.Payments })
	b.payments.Deliver("bank", b.sent.send)
	return b
}

type (
	inEuros struct{ Euros int }
	inBoth  struct{ Euros, Cents int }
	inCents struct{ Cents int }
)

func euros(n int) inEuros { return inEuros{n} }
func cents(n int) inCents { return inCents{100 * n} }

func TestSnapshotWhoseEventsDoNotFitIsRefused(t *testing.T) {
	old := newPayer(euros)
	d := newDirect(t, old.NewMachine())
	must(old.pay.Do(t.Context(), d, []int{5}))
	for want, m := range map[string]fsm.StateMachine{
		`there is no field "Euros"`: newPayer(cents).NewMachine(),
		`in the field "Euros"`:      newPayer(func(int) (e struct{ Euros string }) { return e }).NewMachine(),
	} {
		err := m.Restore(streamOf(snapshotOf(d.machines[0])))
		require.ErrorIs(t, err, raft.ErrFormat)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "Log.Rewrite")
	}
}

func TestCanaryDoesNotSpreadEventsOfAnotherType(t *testing.T) {
	for want, canary := range map[string]program{
		`there is no field "Cents"`:     newPayer(func(n int) inBoth { return inBoth{n, 100 * n} }),
		"removed a field of the events": newPayer(func(int) none { return none{} }),
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, old := t.Context(), newPayer(euros)
			g := newReleases(t, old.NewMachine)
			must(old.pay.Do(ctx, g.Node("n1"), []int{5}))
			g.deploy(canary.NewMachine, "n3")
			g.lead("n1")

			_, err := g.Node("n3").Snapshot(ctx)
			require.ErrorIs(t, err, raft.ErrVersion)
			require.ErrorContains(t, err, want)
			g.deploy(old.NewMachine, "n3")
			g.requireAllRun()
		})
	}
}

// These are the manual's steps, while the event waits for its receiver.
func TestTypeOfEventsChangesInTwoReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, first, second, third := t.Context(), newPayer(euros), newPayer(func(n int) inBoth { return inBoth{Euros: n} }), newPayer(cents)
		convert := typed.Command(second.App, "convert", func(s *payerState[inBoth], _ raft.Entry, _ none) (none, error) {
			s.Payments.Rewrite(func(_ string, p *inBoth) { p.Euros, p.Cents = 0, p.Cents+100*p.Euros })
			return none{}, nil
		})
		first.sent.down.Store(true)
		second.sent.down.Store(true)
		g := newReleases(t, first.NewMachine)
		must(first.pay.Do(ctx, g.Node("n1"), []int{5}))
		all := []raft.PeerID{"n1", "n2", "n3"}

		g.deploy(second.NewMachine, all...)
		g.lead("n1")
		must(convert.Do(ctx, g.Node("n1"), none{}))
		g.SameState()
		for _, id := range all {
			must(g.Node(id).Snapshot(ctx))
		}
		g.deploy(third.NewMachine, all...)
		time.Sleep(5 * time.Second)
		require.Len(t, third.sent.events(), 1)
		require.Equal(t, inCents{500}, third.sent.events()[0].Value)
	})
}

func TestBatchesEndBetweenCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, b := t.Context(), newPayer(func(n int) string { return strings.Repeat("x", n) })
		g := rafttest.New(t, 1, b.NewMachine, quiet)
		n := leaderOf(g)
		b.sent.down.Store(true)
		// The last two exceed the number of events in a batch, and the bytes in an answer.
		commands := [][]int{make([]int, 400), make([]int, 400), make([]int, 400), make([]int, 1001), {2 << 20, 2 << 20, 1}}
		ends := []int{400, 800, 1200, 2201, 2204}
		for _, amounts := range commands {
			must(b.pay.Do(ctx, n, amounts))
		}

		var read []int
		for batch, err := range b.payments.Follow(ctx, n, "", "0-0") {
			require.NoError(t, err)
			read = append(read, len(batch.Events))
			if len(read) == 4 {
				break
			}
		}
		require.Equal(t, []int{800, 400, 1001, 3}, read)

		time.Sleep(time.Second) // the delivery halves its batches
		b.sent.down.Store(false)
		time.Sleep(3 * time.Second)
		sent := 0
		for _, batch := range b.sent.batches() {
			sent += len(batch)
			require.Contains(t, ends, sent)
		}
		require.Equal(t, 2204, sent)
	})
}

func TestLimitCanBeRaisedWhileTheBacklogIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newActingApp()
		a.sent.down.Store(true)
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		g.Apply(a.limit.Encode(100))
		granted := 0
		grant := func() error {
			_, err := a.grant.Do(ctx, leaderOf(g), Grant{fmt.Sprint(granted), time.Hour})
			if err == nil {
				granted++
			}
			return err
		}
		for grant() == nil {
		}
		must(leaderOf(g).TransferLeadership(ctx, ""))
		require.ErrorContains(t, grant(), "Log.SetLimit")

		must(a.limit.Do(ctx, leaderOf(g), 1<<20))
		require.NoError(t, grant())
		a.sent.down.Store(false)
		time.Sleep(3 * time.Second)
		require.Len(t, a.sent.events(), granted)
	})
}

// The log once had a feed, whose delivery is behind for good.
func TestLogWithoutAFeedIsTrimmed(t *testing.T) {
	type (
		Audit struct {
			Trail typed.Log[int] `codec:"T"`
		}
		state struct{ Audit Audit }
	)
	release := func() (*typed.App[state], *typed.CommandOf[none, none]) {
		app := typed.New[state]()
		return app, typed.Command(app, "note", func(s *state, e raft.Entry, _ none) (none, error) {
			s.Audit.Trail.SetLimit(200)
			s.Audit.Trail.Append(e, "", 1)
			return none{}, nil
		})
	}
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		fed, note := release()
		typed.Feed(fed, "trail", func(s *state) *typed.Log[int] { return &s.Audit.Trail }).
			Deliver("gone", func(context.Context, string, []typed.Event[int]) error { return errDown })
		g := newReleases(t, fed.NewMachine)
		must(note.Do(ctx, g.Node("n1"), none{}))
		time.Sleep(time.Second)
		all := []raft.PeerID{"n1", "n2", "n3"}
		for _, id := range all {
			must(g.Node(id).Snapshot(ctx))
		}

		unfed, note := release()
		g.deploy(unfed.NewMachine, all...)
		for range 100 {
			must(note.Do(ctx, g.Node("n1"), none{}))
		}
		time.Sleep(time.Second)
		require.Len(t, must(g.Node("n1").Verify(ctx)).Agreed, 3)
		require.Less(t, must(g.Node("n1").Snapshot(ctx)).Bytes, int64(150), "three events take less, and 100 far more")
	})
}

func TestEachTestHasItsOwnReceiver(t *testing.T) {
	b := newPayer(euros)
	b.NewMachine() // another test has started a member
	for _, amount := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			var replaced, added recorder[inEuros]
			machines := b.payments.WithDelivery(b.payments.WithDelivery(b.NewMachine, "bank", replaced.send), "audit", added.send)
			g := rafttest.New(t, 1, machines, quiet)
			g.Apply(b.pay.Encode([]int{amount}))
			time.Sleep(time.Second)
			require.Len(t, replaced.events(), 1)
			require.Equal(t, inEuros{amount}, replaced.events()[0].Value)
			require.Equal(t, replaced.events(), added.events())
		})
	}
	require.Empty(t, b.sent.events())
	require.Panics(t, func() { b.payments.WithDelivery(newPayer(euros).NewMachine, "bank", nil)() })
}

func TestSchemaIgnoresTheNameOfAnEventsType(t *testing.T) {
	type renamed struct{ Euros int }
	file := t.TempDir() + "/schema.txt"
	check := func(app program) string {
		errs := &errorRecorder{TB: t}
		rafttest.Schema(errs, app, file)
		return errs.text.String()
	}
	require.Contains(t, check(newPayer(euros)), "was written")
	require.Empty(t, check(newPayer(func(n int) renamed { return renamed{n} })))
	require.Contains(t, check(newPayer(cents)), `"the events of payments".Euros is gone`)
}

type errorRecorder struct {
	testing.TB
	text bytes.Buffer
}

func (r *errorRecorder) Error(args ...any) { fmt.Fprint(&r.text, args...) }

func TestAlarmThatWaitsForItsVersionSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, after := typed.New[Ticker](), typed.New[Ticker]()
		typed.Alarm(after, "tick", func(*Ticker) time.Time { return time.Unix(1, 0) }, func(*Ticker, raft.Entry) {},
			typed.Since(2))
		g := newReleases(t, before.NewMachine)
		g.deploy(after.NewMachine, "n3")
		g.lead("n3")
		time.Sleep(61 * time.Second)
		require.Contains(t, warning(g.Node("n3"), "alarm-late"), "finish the upgrade")
		require.NotContains(t, warning(g.Node("n3"), "alarm-late"), "handles what is due")
	})
}

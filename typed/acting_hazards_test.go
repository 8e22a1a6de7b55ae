package typed_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// These tests try what has gone wrong with leases, timers, watches and outboxes in other systems,
// and what a program may do in a hurry.

func TestAFormerLeaderEndsNoLeaseThatWasRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newLeases()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		g.Apply(a.grant.Encode(Grant{"a", 4 * time.Second}))
		former := g.Leader()
		time.Sleep(3900 * time.Millisecond)
		g.SlowDisk(5*time.Second, former)
		must(a.grant.Do(ctx, g.Node(former), Grant{"a", time.Minute})) // on the others' disks
		g.Partition([]raft.PeerID{former})
		time.Sleep(10 * time.Second)
		g.Heal()
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"a"}, must(a.keys.Do(ctx, g.Node(former), none{})))
	})
}

func TestElectionsDoNotProlongALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newLeases()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		g.Apply(a.grant.Encode(Grant{"a", 4500 * time.Millisecond}))
		for range 5 {
			must(leaderOf(g).TransferLeadership(ctx, ""))
			time.Sleep(time.Second)
		}
		require.Empty(t, must(a.keys.Do(ctx, leaderOf(g), none{})))
	})
}

// Ticker counts the rings of an alarm, each of which sets the next one.
type Ticker struct {
	At    time.Time
	Rings int
}

// startTicker starts a member whose alarm is due at a time, and then a step after each ring.
func startTicker(t *testing.T, at time.Time, step time.Duration) (n *node.Node, rings func() int) {
	app := typed.New[Ticker]()
	set := typed.Command(app, "set", func(s *Ticker, _ raft.Entry, at time.Time) (none, error) {
		s.At = at
		return none{}, nil
	})
	count := typed.Query(app, "rings", func(s *Ticker, _ none) (int, error) { return s.Rings, nil })
	typed.Alarm(app, "tick", func(s *Ticker) time.Time { return s.At }, func(s *Ticker, e raft.Entry) {
		s.At, s.Rings = e.Time.Add(step), s.Rings+1
	})
	g := rafttest.New(t, 1, app.NewMachine, quiet, rafttest.WithOptions(func(o *node.Options) {
		o.Snapshot = node.SnapshotPolicy{}
	}))
	g.SlowDisk(time.Millisecond)
	n = g.Node("n1")
	must(set.Do(t.Context(), n, at))
	return n, func() int { return must(count.Do(t.Context(), n, none{})) }
}

func TestAlarmAtATimeThatOverflowsNanoseconds(t *testing.T) {
	for year, want := range map[int]int{1000: 1, 2263: 0, 9999: 0} {
		synctest.Test(t, func(t *testing.T) {
			_, rings := startTicker(t, time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC), time.Hour)
			time.Sleep(2 * time.Minute)
			require.Equal(t, want, rings(), "in %d", year)
		})
	}
}

// So it is with many leases: the next one has ended before the command for the last has returned.
func TestAlarmThatIsAlwaysDueAgainIsPacedAndNotLate(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		n, rings := startTicker(t, time.Now(), 0)
		time.Sleep(time.Second)
		require.InDelta(t, 75, rings(), 26)
		time.Sleep(61 * time.Second)
		require.Empty(t, warning(n, "alarm-late"))
	})
}

func TestAlarmWorksOffABacklogWithoutPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newLeases()
		g := rafttest.New(t, 1, a.NewMachine, quiet)
		for i := range 100 {
			g.Apply(a.grant.Encode(Grant{fmt.Sprint(i), time.Minute + time.Duration(i)*time.Second}))
		}
		g.Crash("n1")
		time.Sleep(time.Hour)
		g.Restart("n1")
		n := leaderOf(g)
		time.Sleep(500 * time.Millisecond)
		require.Empty(t, must(a.keys.Do(t.Context(), n, none{})))
	})
}

func TestAReaderMissesNothingThatItsMemberGetsInASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newLeases()
		g := rafttest.New(t, 3, a.NewMachine, quiet, rafttest.WithOptions(func(o *node.Options) {
			o.Snapshot = node.SnapshotPolicy{Keep: 1, TrailingEntries: -1}
		}))
		behind := map[raft.PeerID]raft.PeerID{"n1": "n2", "n2": "n3", "n3": "n1"}[g.Leader()]
		waiting := a.follow(ctx, g.Node(behind), "b", "")
		time.Sleep(time.Second)
		g.Partition([]raft.PeerID{behind})
		a.put(g, "a1", "b1")
		ahead := a.follow(ctx, g.Node(behind), "", must(a.end.Do(ctx, leaderOf(g), none{})))
		a.put(g, "a2", "b2", "a3")
		must(leaderOf(g).Snapshot(ctx))
		g.Heal()
		time.Sleep(2 * time.Second)
		require.NotZero(t, g.Node(behind).Status().Snapshot.Last, "it has installed the snapshot")
		requireSeen(t, waiting, "b1", "b2")
		requireSeen(t, ahead, "a2", "b2", "a3")
	})
}

// The deliveries are new, and one entry after the other exceeds the limit before a receipt can
// come. One of them is also slower than the other.
func TestDeliveryGetsAllOfALargeFirstBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, quick, slow := newLeases(), &receiver{}, &receiver{refuse: func(int) bool { return true }}
		g := rafttest.New(t, 1, func() fsm.StateMachine { return a.NewMachine() }, quiet)
		g.Apply(a.limit.Encode(300))
		g.Crash("n1")
		a = newLeases()
		a.changes.Deliver("quick", quick.send)
		a.changes.Deliver("slow", slow.send)
		g.Restart("n1")
		n := leaderOf(g)
		last := n.Status().Last
		time.Sleep(time.Second)
		require.Equal(t, last, n.Status().Last, "a member of an earlier release would stop at a receipt")

		g.SlowDisk(50 * time.Millisecond)
		for i := range 20 {
			n.Submit(a.grant.Encode(Grant{fmt.Sprint(i), time.Hour}), func(node.Result, error) {})
		}
		time.Sleep(time.Second)
		slow.setRefusal(nil)
		time.Sleep(10 * time.Second)
		for _, r := range []*receiver{quick, slow} {
			got, gap := r.got()
			require.NoError(t, gap)
			require.Len(t, got, 20)
		}
		requireEnds(t, a.follow(t.Context(), n, "", "0-0"), typed.ErrCursor, "were dropped")
	})
}

func TestDeliveryThatIgnoresItsContextDoesNotBlockStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, hung := newLeases(), make(chan none)
		defer close(hung)
		a.changes.Deliver("hook", func(context.Context, string, []typed.Event[Change]) error {
			<-hung
			return nil
		})
		g := rafttest.New(t, 1, a.NewMachine, quiet)
		a.put(g, "a")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		require.NoError(t, g.Node("n1").Stop(ctx))
	})
}

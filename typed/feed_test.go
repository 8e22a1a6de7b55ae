package typed_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"strings"
	"sync"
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

func (a *leasesApp) put(g *rafttest.Group, keys ...string) {
	for _, key := range keys {
		g.Apply(a.grant.Encode(Grant{key, 24 * time.Hour}))
	}
	time.Sleep(200 * time.Millisecond) // until all members have applied them
}

func requireSeen(t *testing.T, f *follower, want ...string) typed.Cursor {
	t.Helper()
	seen, cursor, err := f.seen()
	require.NoError(t, err)
	require.Equal(t, want, seen)
	return cursor
}

func requireEnds(t *testing.T, f *follower, cause error, text string) {
	t.Helper()
	<-f.done
	require.ErrorIs(t, f.err, cause)
	require.ErrorContains(t, f.err, text)
}

func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newLeases()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		start := must(a.end.Do(ctx, g.Node("n1"), none{}))
		a.put(g, "a/1")
		all, fromNow := a.follow(ctx, g.Node("n2"), "", start), a.follow(ctx, g.Node("n2"), "", "")
		some := a.follow(ctx, g.Node("n3"), "a/", start)
		time.Sleep(time.Second)
		a.put(g, "b/1", "a", "a/2")
		requireSeen(t, all, "a/1", "b/1", "a", "a/2")
		requireSeen(t, fromNow, "b/1", "a", "a/2")
		cursor := requireSeen(t, some, "a/1", "a/2")

		g.Crash("n3")
		requireEnds(t, some, raft.ErrStopped, "")
		a.put(g, "a/3")
		resumed := a.follow(ctx, g.Node("n1"), "a/", cursor)
		a.put(g, "a/4")
		requireSeen(t, resumed, "a/3", "a/4")
	})
}

func TestFollowWaitsForAMemberThatIsBehindTheCursor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newLeases()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		g.SameState()
		g.Partition([]raft.PeerID{"n3"})
		time.Sleep(3 * time.Second)
		a.put(g, "a")
		f := a.follow(ctx, g.Node("n3"), "", must(a.end.Do(ctx, g.Node("n1"), none{})))
		a.put(g, "b")
		g.Heal()
		time.Sleep(2 * time.Second)
		requireSeen(t, f, "b")
	})
}

// The member returns while the reader's wait has ended, and it checks whether it is cut off.
func TestFollowYieldsNoEmptyBatchBeforeEventsThatItsMemberHasJustGot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newLeases()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		behind := map[raft.PeerID]raft.PeerID{"n1": "n2", "n2": "n3", "n3": "n1"}[g.Leader()]
		next, stop := iter.Pull2(a.changes.Follow(t.Context(), g.Node(behind), "", ""))
		defer stop()
		_, err, _ := next()
		require.NoError(t, err)
		g.Partition([]raft.PeerID{behind})
		a.put(g, "a")
		time.Sleep(time.Second)
		var healing sync.WaitGroup
		defer healing.Wait()
		healing.Go(func() {
			time.Sleep(6 * time.Second)
			g.Heal()
		})

		batch, err, _ := next()

		require.NoError(t, err)
		require.Len(t, batch.Events, 1)
	})
}

func TestFollowReportsEveryGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newLeases()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		n := g.Node("n2")
		requireEnds(t, a.follow(ctx, n, "", "yesterday"), typed.ErrCursor, `"yesterday" is no cursor`)
		requireEnds(t, a.follow(ctx, n, "", "7-1"), typed.ErrCursor, "from another feed or group")

		g.Apply(a.limit.Encode(500))
		start := must(a.end.Do(ctx, n, none{}))
		idle := a.follow(ctx, n, "rare", start)
		a.put(g, strings.Fields("1 2 3 4 5 6 7 8 9 10 11 12 rare")...)
		requireEnds(t, a.follow(ctx, n, "", start), typed.ErrCursor, "events after it were dropped")
		kept := requireSeen(t, idle, "rare") // it has missed nothing

		var backup bytes.Buffer
		must(n.Backup(ctx, &backup))
		a.put(g, "lost")
		discarded := must(a.end.Do(ctx, n, none{}))
		waiting := a.follow(ctx, n, "", discarded)
		require.NoError(t, n.Restore(ctx, &backup))
		requireEnds(t, waiting, typed.ErrCursor, "before the group was restored")
		a.put(g, "other", "more") // the feed has as many events again
		requireEnds(t, a.follow(ctx, n, "", discarded), typed.ErrCursor, "before the group was restored")
		older := a.follow(ctx, n, "", kept)
		time.Sleep(time.Second)
		requireSeen(t, older, "other", "more")
	})
}

func TestReadersOfAMemberThatIsCutOffGetAnError(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, a := t.Context(), newLeases()
				g := rafttest.New(t, 3, a.NewMachine, quiet)
				id := g.Leader()
				if role == "follower" {
					id = map[raft.PeerID]raft.PeerID{"n1": "n2", "n2": "n3", "n3": "n1"}[id]
				}
				f, watched := a.follow(ctx, g.Node(id), "", ""), make(chan error, 1)
				go func() {
					for _, err := range a.keys.Watch(ctx, g.Node(id), none{}) {
						if err != nil {
							watched <- err
						}
					}
				}()
				time.Sleep(30 * time.Second)
				requireSeen(t, f)
				require.Empty(t, watched, "silence alone is no error")

				g.Partition([]raft.PeerID{id})
				cut := time.Now()
				requireEnds(t, f, raft.ErrNoLeader, "continue on another member")
				require.ErrorIs(t, <-watched, raft.ErrNoLeader)
				require.LessOrEqual(t, time.Since(cut), 11*time.Second)
			})
		})
	}
}

func TestDeliveryGetsThroughAReceiverThatFailsNowAndThen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, r := newLeases(), &receiver{refuse: func(int) bool { return true }}
		a.changes.Deliver("hook", r.send)
		g := rafttest.New(t, 1, a.NewMachine, quiet)
		for i := range 100 {
			g.Apply(a.grant.Encode(Grant{fmt.Sprint(i), time.Hour}))
		}
		r.setRefusal(func(call int) bool { return call%7 == 0 })
		time.Sleep(30 * time.Second)
		require.Len(t, must(r.got()), 100)

		r.setRefusal(func(int) bool { panic("a slip") })
		a.put(g, "next")
		r.setRefusal(nil)
		time.Sleep(time.Second)
		require.Len(t, must(r.got()), 101)
	})
}

func TestDeliveryThatIsBehindWarnsAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a, r := t.Context(), newLeases(), &receiver{refuse: func(int) bool { return true }}
		a.changes.Deliver("hook", r.send)
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		g.Apply(a.limit.Encode(300))
		a.put(g, "first")
		require.Empty(t, warning(leaderOf(g), "delivery-behind"))
		time.Sleep(61 * time.Second)
		require.Regexp(t, `the delivery "hook" of the feed "changes" is behind: 1 events wait.*`+
			errDown.Error(), warning(leaderOf(g), "delivery-behind"))

		var err error
		granted := 1
		for ; err == nil; granted++ {
			_, err = a.grant.Do(ctx, leaderOf(g), Grant{"more", time.Hour})
		}
		require.Greater(t, granted, 20)
		time.Sleep(time.Second)
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			_, err = g.Node(id).Apply(ctx, a.grant.Encode(Grant{"more", time.Hour}))
			requireFails(t, err, raft.ErrBusy, raft.NotAppended)
			require.ErrorContains(t, err, `wait for the delivery "hook"`)
		}

		r.setRefusal(nil)
		time.Sleep(16 * time.Second)
		require.Len(t, must(r.got()), granted-1)
		require.Empty(t, warning(leaderOf(g), "delivery-behind"))
		must(a.grant.Do(ctx, leaderOf(g), Grant{"more", time.Hour}))
	})
}

func TestRemovedDeliveryStopsRetainingEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, r := newLeases(), &receiver{refuse: func(int) bool { return true }}
		a.changes.Deliver("hook", r.send)
		g := rafttest.New(t, 1, func() fsm.StateMachine { return a.NewMachine() }, quiet)
		g.Apply(a.limit.Encode(300))
		start := must(a.end.Do(t.Context(), g.Node("n1"), none{}))
		a.put(g, "first")

		g.Crash("n1")
		a = newLeases()
		g.Restart("n1")
		a.put(g, strings.Split(strings.Repeat("x", 40), "")...)
		requireEnds(t, a.follow(t.Context(), g.Node("n1"), "", start), typed.ErrCursor, "dropped")
	})
}

// Readers move from member to member, and a receiver fails, while the group has every kind of
// fault.
func TestFeedsAndAlarmsUnderChaos(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed+1), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { actUnderChaos(t, seed+1) })
		})
	}
}

func actUnderChaos(t *testing.T, seed uint64) {
	a, r := newLeases(), &receiver{refuse: func(call int) bool { return call%23 == 0 }}
	a.changes.Deliver("hook", r.send)
	var members sync.Map // the test's goroutine owns the group
	typed.Background(a.App, func(_ context.Context, _ string, n *node.Node) {
		members.Store(n.Status().ID, n)
	})
	g := rafttest.New(t, 3, a.NewMachine, quiet, rafttest.WithCommands(func(r *rand.Rand) []byte {
		return a.grant.Encode(Grant{fmt.Sprint(r.IntN(30)), time.Duration(r.IntN(2e9))})
	}))
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	read := map[string]*[]typed.Event[Change]{"": {}, "1": {}, "29": {}}
	for prefix, events := range read {
		cursor := must(a.end.Do(ctx, leaderOf(g), none{}))
		readers.Go(func() {
			for turn := 0; ctx.Err() == nil; turn++ {
				n, _ := members.Load(raft.PeerID(fmt.Sprint("n", turn%3+1)))
				for batch, err := range a.changes.Follow(ctx, n.(*node.Node), prefix, cursor) {
					if err == nil {
						*events, cursor = append(*events, batch.Events...), batch.Cursor
					}
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	g.Chaos(seed, 5*time.Second)
	time.Sleep(30 * time.Second)
	stop()
	readers.Wait()

	require.Empty(t, must(a.keys.Do(t.Context(), leaderOf(g), none{})), "every key has expired")
	last := must(a.grant.Do(t.Context(), leaderOf(g), Grant{"last", time.Hour}))
	delivered := must(r.got())[:last-1]
	for prefix, events := range read {
		want := []typed.Event[Change]{}
		for _, e := range delivered {
			require.False(t, e.Value.Expired && e.Time.Before(e.Value.Until), "%v is early", e)
			if strings.HasPrefix(e.Key, prefix) {
				want = append(want, e)
			}
		}
		require.Equal(t, want, *events, "the reader of %q", prefix)
	}
}

func TestFeedRefusesInvalidRegistrations(t *testing.T) {
	type State struct {
		Good typed.Log[string]
		Bad  typed.Log[struct{ hidden int }]
	}
	good := func(s *State) *typed.Log[string] { return &s.Good }
	refused := func(want string, register func()) {
		t.Helper()
		defer func() { require.Contains(t, recover(), want) }()
		register()
	}
	refused("hidden is not exported", func() {
		typed.Feed(typed.New[State](), "f", func(s *State) *typed.Log[struct{ hidden int }] {
			return &s.Bad
		})
	})
	refused("the address of a field", func() {
		typed.Feed(typed.New[State](), "f", func(s *State) *typed.Log[string] { return new(s.Good) })
	})
	refused("it needs the default codec", func() {
		typed.Feed(typed.New[none](typed.Codec(json.Marshal, json.Unmarshal)), "f",
			func(*none) *typed.Log[string] { return nil })
	})
	app := typed.New[State]()
	feed := typed.Feed(app, "f", good)
	refused("the name is taken", func() { typed.Feed(app, "f", good) })
	refused("another feed has this Log", func() { typed.Feed(app, "g", good) })
	feed.Deliver("d", nil)
	refused("the name is taken", func() { feed.Deliver("d", nil) })
	app.NewMachine()
	refused("before the service starts", func() { feed.Deliver("e", nil) })
}

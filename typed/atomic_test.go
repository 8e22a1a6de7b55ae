package typed_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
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

// hall has the ordinary bugs: Hold fails halfway, and Hold and Expire panic for a seat that is nil or missing.
type hall struct {
	Seats   typed.Map[string, *hallSeat]
	Expires typed.Map[int64, string]
}

type hallSeat struct{ Holder string }

type hallHold struct {
	User  string
	Seats []string
	For   time.Duration
}

var errSeatTaken = errors.New("the seat is taken")

func (h *hall) Put(_ raft.Entry, seats map[string]*hallSeat) (none, error) {
	for id, seat := range seats {
		h.Seats.Set(id, seat)
	}
	return none{}, nil
}

func (h *hall) Hold(e raft.Entry, hold hallHold) (raft.Index, error) {
	for _, id := range hold.Seats {
		err := h.Seats.Update(id, func(seat **hallSeat) error {
			if (*seat).Holder != "" {
				return errSeatTaken
			}
			(*seat).Holder = hold.User
			return nil
		})
		if err != nil {
			return 0, err
		}
		if hold.For > 0 {
			h.Expires.Set(e.Time.Add(hold.For).UnixNano(), id)
		}
	}
	return e.Index, nil
}

func (h *hall) NextExpiry() time.Time {
	for at := range h.Expires.All() {
		return time.Unix(0, at)
	}
	return time.Time{}
}

func (h *hall) Expire(e raft.Entry) {
	for at, id := range h.Expires.Before(e.Time.UnixNano() + 1) {
		h.Expires.Delete(at)
		seat, _ := h.Seats.Get(id)
		seat.Holder = ""
		h.Seats.Set(id, seat)
	}
}

func (h *hall) Holders(none) (map[string]string, error) {
	holders := map[string]string{}
	for id, seat := range h.Seats.All() {
		if seat != nil && seat.Holder != "" {
			holders[id] = seat.Holder
		}
	}
	return holders, nil
}

type hallApp struct {
	*typed.App[hall]
	put     *typed.CommandOf[map[string]*hallSeat, none]
	hold    *typed.CommandOf[hallHold, raft.Index]
	expire  *typed.CommandOf[none, none]
	holders *typed.QueryOf[none, map[string]string]
}

func newHall(opts ...typed.Option) hallApp {
	app := typed.New[hall](append(opts, typed.Errors(errSeatTaken))...)
	return hallApp{app, typed.Command(app, "put", (*hall).Put), typed.Command(app, "hold", (*hall).Hold),
		typed.Alarm(app, "expire", (*hall).NextExpiry, (*hall).Expire), typed.Query(app, "holders", (*hall).Holders)}
}

func freeSeats(ids ...string) map[string]*hallSeat {
	seats := map[string]*hallSeat{}
	for _, id := range ids {
		seats[id] = &hallSeat{}
	}
	return seats
}

var threeIDs = []raft.PeerID{"n1", "n2", "n3"}

func requireWouldPanic(t *testing.T, err error) {
	t.Helper()
	requireFails(t, err, callerr.ErrFinal, raft.NotAppended)
	require.ErrorContains(t, err, `"hold" would panic`)
	require.ErrorContains(t, panicIn(err), "nil pointer dereference")
}

func TestAtomicCommandThatFailsChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, h := t.Context(), newHall()
		g := rafttest.New(t, 3, h.NewMachine, quiet)
		g.Crash("n3") // it never reports its program, which must not turn the rollback off
		must(h.put.Do(ctx, g.Node("n1"), freeSeats("a", "b")))
		must(h.hold.Do(ctx, g.Node("n1"), hallHold{User: "ann", Seats: []string{"b"}}))

		for _, id := range threeIDs[:2] {
			_, err := h.hold.Do(ctx, g.Node(id), hallHold{User: "bob", Seats: []string{"a", "b"}}, typed.Key("k"))
			require.ErrorIs(t, err, errSeatTaken)
		}
		require.NoError(t, submitted(g.Node("n2"), h.hold.Encode(hallHold{User: "bob", Seats: []string{"a", "b"}})))

		g.Restart("n3")
		require.Equal(t, map[string]string{"b": "ann"}, must(h.holders.Do(ctx, g.Node("n3"), none{})))
		g.SameState()
	})
}

func TestCommandThatWouldPanicIsNotAppended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, h, log, level := t.Context(), newHall(), new(warnings), new(slog.LevelVar)
		g := rafttest.New(t, 3, h.NewMachine, rafttest.WithOptions(func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: level}))
		}))
		must(h.put.Do(ctx, g.Node("n1"), map[string]*hallSeat{"a": {}, "null": nil}))
		time.Sleep(2 * time.Second) // the members record their schemas
		last := leaderOf(g).Status().Last
		poison := hallHold{User: strings.Repeat("x", 10_000), Seats: []string{"a", "null"}}

		for _, id := range threeIDs {
			_, err := h.hold.Do(ctx, g.Node(id), poison)
			requireWouldPanic(t, err)
			_, err = h.hold.Do(ctx, g.Node(id), poison, typed.Key("k"))
			requireWouldPanic(t, err)
			require.ErrorIs(t, err, callerr.ErrKeyUnused)
			_, err = g.Node(id).Apply(ctx, h.hold.Encode(poison))
			requireWouldPanic(t, err)
		}

		require.Equal(t, last, leaderOf(g).Status().Last)
		require.Empty(t, must(h.holders.Do(ctx, g.Node("n2"), none{})))
		logged := log.take()
		require.Equal(t, 1, strings.Count(logged, "has panicked on trial"))
		require.Contains(t, logged, "(*hall).Hold", "the stack is logged")
		require.NotContains(t, logged, "xxx", "the argument is not logged")

		time.Sleep(10 * time.Second)
		level.Set(slog.LevelDebug)
		_, _ = h.hold.Do(ctx, g.Node("n1"), poison)
		logged = log.take()
		require.Contains(t, logged, "unlogged=8")
		require.Regexp(t, `level=DEBUG .*User\\":\\"x{400,500}\.\.\.`, logged)
		must(h.hold.Do(ctx, g.Node("n1"), hallHold{User: "ann", Seats: []string{"a"}}, typed.Key("k")))
		g.SameState()
	})
}

// The state of a member that was cut off would refuse the valid command, and would pass the one that panics.
func TestTrialSeesCommandsThatHaveCompleted(t *testing.T) {
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, h := t.Context(), newHall()
				g := rafttest.New(t, 3, h.NewMachine, quiet)
				must(h.put.Do(ctx, g.Node("n1"), freeSeats("gone")))
				time.Sleep(2 * time.Second)
				leader := g.Leader()
				stale, other := leader, threeIDs[int(leader[1]-'0')%3]
				if role == "follower" {
					stale, other = other, stale
				}
				g.Partition([]raft.PeerID{stale})
				must(h.put.Do(ctx, g.Node(other), map[string]*hallSeat{"new": {}, "gone": nil}, typed.Key("put")))

				var calls sync.WaitGroup
				var valid, poisoned error
				calls.Go(func() {
					_, valid = h.hold.Do(ctx, g.Node(stale), hallHold{User: "ann", Seats: []string{"new"}}, typed.Key("1"))
				})
				calls.Go(func() { _, poisoned = h.hold.Do(ctx, g.Node(stale), hallHold{Seats: []string{"gone"}}, typed.Key("2")) })
				synctest.Wait()
				g.Heal()
				calls.Wait()

				require.NoError(t, valid)
				require.ErrorContains(t, poisoned, "would panic")
				g.SameState()
			})
		})
	}
}

func TestRetryGetsItsFirstResultAlthoughItWouldPanicNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, h := t.Context(), newHall()
		g := rafttest.New(t, 1, h.NewMachine, quiet)
		n, hold := g.Node("n1"), hallHold{User: "ann", Seats: []string{"a"}}
		must(h.put.Do(ctx, n, freeSeats("a")))
		first := must(h.hold.Do(ctx, n, hold, typed.Key("k")))
		must(h.put.Do(ctx, n, freeSeats("a")))
		session := must(n.NewSession(ctx)).ID()
		inSession := must(n.Apply(ctx, h.hold.Encode(hold), node.Once(session, 1)))
		must(h.put.Do(ctx, n, map[string]*hallSeat{"a": nil}))

		require.Equal(t, inSession.Value, must(n.Apply(ctx, h.hold.Encode(hold), node.Once(session, 1))).Value)
		_, err := h.hold.Result(must(n.Apply(ctx, h.hold.Encode(hold), node.Once(session, 2))).Value)
		requireFails(t, err, callerr.ErrFinal, raft.NotAppended)
		require.ErrorContains(t, err, "would panic")

		time.Sleep(time.Hour - time.Second)
		require.Equal(t, first, must(h.hold.Do(ctx, n, hold, typed.Key("k"))))

		time.Sleep(2 * time.Second) // no command removes the expired key from the table
		_, err = h.hold.Do(ctx, n, hold, typed.Key("k"))
		requireWouldPanic(t, err)
	})
}

func TestTrialDoesNotMakeNoForwardWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, h := t.Context(), newHall()
		g := rafttest.New(t, 3, h.NewMachine, quiet)
		leader, cmd := g.Leader(), h.put.Encode(freeSeats("a"))
		follower := g.Node(threeIDs[int(leader[1]-'0')%3])
		must(follower.Apply(ctx, cmd))

		_, err := follower.Apply(ctx, cmd, node.NoForward())
		requireFails(t, err, raft.ErrNotLeader, raft.NotAppended)
		hint, _ := raft.LeaderOf(err)
		require.Equal(t, leader, hint.ID)

		g.Partition([]raft.PeerID{follower.Status().ID})
		time.Sleep(5 * time.Second)
		_, err = follower.Apply(ctx, cmd, node.NoForward())
		requireFails(t, err, raft.ErrNoLeader, raft.NotAppended)
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err = follower.Apply(limited, cmd)
		requireFails(t, err, context.DeadlineExceeded, raft.NotAppended)
	})
}

func TestAlarmThatWouldPanicShowsInTheHealthReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, h := t.Context(), newHall()
		g := rafttest.New(t, 3, h.NewMachine, quiet)
		n := leaderOf(g)
		must(h.put.Do(ctx, n, freeSeats("a", "b")))
		must(h.hold.Do(ctx, n, hallHold{"ann", []string{"a"}, time.Second}))
		must(h.put.Do(ctx, n, map[string]*hallSeat{"a": nil}))

		time.Sleep(2 * time.Second)

		require.Contains(t, warning(n, "alarm-late"), `"expire" would panic`)
		must(h.hold.Do(ctx, n, hallHold{User: "bob", Seats: []string{"b"}}))

		must(h.put.Do(ctx, n, map[string]*hallSeat{"a": {"ann"}}))
		time.Sleep(time.Minute)
		require.Empty(t, warning(n, "alarm-late"))
		require.Equal(t, map[string]string{"b": "bob"}, must(h.holders.Do(ctx, n, none{})))
		g.SameState()
	})
}

func TestOptingInToAtomicInARollingUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, old, next := t.Context(), newHall(typed.NoRollback()), newHall()
		g := newReleases(t, old.NewMachine)
		must(old.put.Do(ctx, g.Node("n1"), freeSeats("taken", "1", "2", "3", "4")))
		must(old.hold.Do(ctx, g.Node("n1"), hallHold{User: "ann", Seats: []string{"taken"}}))
		want := map[string]string{"taken": "ann"}
		failHalfway := func(id raft.PeerID, seat string) {
			_, err := next.hold.Do(ctx, g.Node(id), hallHold{User: "bob", Seats: []string{seat, "taken"}})
			require.ErrorIs(t, err, errSeatTaken)
		}

		g.deploy(next.NewMachine, "n3")
		for seat, leader := range map[string]raft.PeerID{"1": "n1", "2": "n3"} {
			g.lead(leader)
			failHalfway("n3", seat)
			want[seat] = "bob" // as on the members that can't roll back
			_, err := next.hold.Do(ctx, g.Node("n3"), hallHold{Seats: []string{"missing"}})
			requireWouldPanic(t, err)
			require.NoError(t, submitted(g.Node("n3"), next.put.Encode(nil)))
		}
		require.Contains(t, warning(g.Node("n3"), "not-atomic"), "[n1 n2] has no atomic commands")
		require.Equal(t, want, must(old.holders.Do(ctx, g.Node("n1"), none{})))

		g.deploy(next.NewMachine, "n1", "n2")
		g.requireAllRun()
		failHalfway("n1", "3")
		g.deploy(next.NewMachine, threeIDs...) // the members replay the time before the upgrade
		failHalfway("n2", "4")
		for _, id := range threeIDs {
			require.Equal(t, want, must(next.holders.Do(ctx, g.Node(id), none{})))
			require.Empty(t, warning(g.Node(id), "not-atomic"))
		}

		g.deploy(old.NewMachine, threeIDs...)
		require.Equal(t, want, must(old.holders.Do(ctx, g.Node("n1"), none{})), "the way back keeps the state")
	})
}

func TestSmallFieldThatGrowsShowsInTheHealthReport(t *testing.T) {
	type list struct {
		Numbers []int64 `codec:",small"`
	}
	app := typed.New[list]()
	resize := typed.Command(app, "resize", func(l *list, _ raft.Entry, n int) (none, error) {
		l.Numbers = make([]int64, n)
		return none{}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		n := rafttest.New(t, 1, app.NewMachine, quiet).Node("n1")
		for range 2 {
			must(resize.Do(t.Context(), n, 150_000))
		}
		require.Contains(t, warning(n, "not-small"), "list.Numbers has grown beyond 1 MiB")
		for range 2 {
			must(resize.Do(t.Context(), n, 10))
		}
		require.Empty(t, warning(n, "not-small"))
	})
}

func TestCommittedPanicNamesItsEntryCommandAndArgument(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, h, log := t.Context(), newHall(typed.NoRollback()), new(warnings)
		g := rafttest.New(t, 1, h.NewMachine, rafttest.WithOptions(func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		}))
		for range 5 {
			must(h.put.Do(ctx, g.Node("n1"), freeSeats("a")))
		}
		time.Sleep(2 * time.Second)
		want := fmt.Sprintf(`panic in the state machine at index %d: runtime error: invalid memory address or nil pointer `+
			`dereference; the command is "hold"`, g.Node("n1").Status().Last+1)

		_, err := h.hold.Do(ctx, g.Node("n1"), hallHold{User: "secret" + strings.Repeat("\n", 5000), Seats: []string{"b"}})

		require.ErrorContains(t, panicIn(err), want)
		require.NotRegexp(t, "secret|nil pointer", err.Error(), "other callers get this text too")
		for range 2 { // after the restart, the entry is the last one of a batch
			n := g.Node("n1")
			<-n.Done()
			require.ErrorContains(t, n.Err(), want)
			require.NotContains(t, n.Err().Error(), "secret")
			withArgument := regexp.MustCompile(`.*secret.*`).FindAllString(log.take(), -1)
			require.Len(t, withArgument, 1)
			require.Contains(t, withArgument[0], "level=DEBUG")
			require.Less(t, len(withArgument[0]), 1500)
			_, err = h.holders.Do(ctx, n, none{})
			require.NotContains(t, err.Error(), "secret")
			g.Restart("n1")
		}
		g.Crash("n1")
	})
}

func TestFixThatReturnsAnErrorStopsNoOlderMember(t *testing.T) {
	buggy, fixed := newHall(), typed.New[hall](typed.Errors(errSeatTaken))
	put := typed.Command(fixed, "put", (*hall).Put)
	hold := typed.Command(fixed, "hold", func(h *hall, e raft.Entry, hold hallHold) (raft.Index, error) {
		if seat, _ := h.Seats.Get(hold.Seats[0]); seat == nil {
			return 0, fmt.Errorf("for good: %w", errSeatTaken)
		}
		return h.Hold(e, hold)
	})
	synctest.Test(t, func(t *testing.T) {
		ctx, bad := t.Context(), hallHold{User: "ann", Seats: []string{"a"}}
		g := newReleases(t, buggy.NewMachine)
		g.deploy(fixed.NewMachine, "n3")
		for _, leader := range []raft.PeerID{"n1", "n3"} {
			g.lead(leader)
			var at raft.Index
			_, err := hold.Do(ctx, g.Node("n3"), bad, typed.Key(string(leader)), typed.IndexTo(&at))
			requireFails(t, err, typed.ErrRefused, raft.Committed)
			require.ErrorIs(t, err, errSeatTaken)
			for e, err := range g.Node("n3").ReadLog(ctx, at) {
				require.NoError(t, err)
				_, ok := hold.Decode(e.Data)
				require.False(t, ok, "a reader of the log must not run the command")
			}
		}
		g.requireAllRun()

		must(put.Do(ctx, g.Node("n3"), freeSeats("a")))
		_, err := buggy.hold.Do(ctx, g.Node("n1"), bad, typed.Key("n3"))
		require.EqualError(t, err, "for good: the seat is taken", "a retry gets the same answer")
	})
}

func TestAlarmThatIsFixedWithSinceStopsNoOlderMember(t *testing.T) {
	buggy, fixed := newHall(), typed.New[hall]()
	typed.Command(fixed, "put", (*hall).Put)
	typed.Command(fixed, "hold", (*hall).Hold)
	typed.Alarm(fixed, "expire", (*hall).NextExpiry, func(h *hall, _ raft.Entry) { h.Expires = typed.Map[int64, string]{} },
		typed.Since(2))
	synctest.Test(t, func(t *testing.T) {
		ctx, g := t.Context(), newReleases(t, buggy.NewMachine)
		must(buggy.put.Do(ctx, g.Node("n1"), freeSeats("a")))
		must(buggy.hold.Do(ctx, g.Node("n1"), hallHold{"ann", []string{"a"}, time.Second}))
		must(buggy.put.Do(ctx, g.Node("n1"), map[string]*hallSeat{"a": nil}))
		time.Sleep(2 * time.Second)
		require.Contains(t, warning(leaderOf(g.Group), "alarm-late"), "the next typed.Since")

		for _, id := range threeIDs {
			g.deploy(fixed.NewMachine, id)
			g.lead(id)
			g.requireAllRun()
		}

		time.Sleep(2 * time.Minute)
		require.Empty(t, warning(leaderOf(g.Group), "alarm-late"))
	})
}

func TestUnexportedIndexIsGuardedLikeAStoredMap(t *testing.T) {
	app, _ := newAttic()
	require.Contains(t, panicOf(func() { atticOf(app.NewMachine()).index.Set(1, true) }), "changed outside a command")
}

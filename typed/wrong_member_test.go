package typed_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type cashBox struct {
	Sum  int
	Paid typed.Log[int]
}

// cashApp is the program of one member, which a test can make misbehave.
type cashApp struct {
	*typed.App[cashBox]
	pay         *typed.CommandOf[int, int]
	sum, damage *typed.QueryOf[none, int]
	paid        *typed.FeedOf[int]
	// diskError, if set, is what the next run of the command returns.
	diskError atomic.Pointer[error]
	delivered atomic.Int32
}

func newCashApp(opts ...typed.Option) *cashApp {
	a := &cashApp{App: typed.New[cashBox](opts...)}
	a.pay = typed.Command(a.App, "pay", func(s *cashBox, e raft.Entry, amount int) (int, error) {
		if err := a.diskError.Swap(nil); err != nil {
			return 0, *err
		}
		if s.Sum < 0 {
			return 0, errors.New("the box is overdrawn")
		}
		s.Sum += amount
		s.Paid.Append(e, "", s.Sum)
		return s.Sum, nil
	})
	a.sum = typed.Query(a.App, "sum", func(s *cashBox, _ none) (int, error) { return s.Sum, nil })
	a.damage = typed.Query(a.App, "damage", func(s *cashBox, _ none) (int, error) {
		s.Sum = -100
		return 0, nil
	})
	a.paid = typed.Feed(a.App, "paid", func(s *cashBox) *typed.Log[int] { return &s.Paid })
	a.paid.Deliver("bank", func(_ context.Context, _ string, events []typed.Event[int]) error {
		a.delivered.Add(int32(len(events)))
		return nil
	})
	return a
}

// startCashBoxes starts three members, of which the first leads. Each has its own cashApp.
func startCashBoxes(t *testing.T, opts ...typed.Option) (*crew, []*cashApp) {
	g, apps := newCrew(t, 3, 0), []*cashApp{newCashApp(opts...), newCashApp(opts...), newCashApp(opts...)}
	for i, app := range apps {
		g.start(app.NewMachine, i)
	}
	g.lead(0)
	return g, apps
}

func TestErrorOfOneDiskIsNoAnswerOfACommand(t *testing.T) {
	slow.Test(t)
	for name, opts := range map[string][]typed.Option{"plain": {typed.NoRollback()}, "atomic": nil} {
		for failing, role := range []string{"leader", "follower"} {
			for cause, diskError := range map[string]error{
				"EIO": &fs.PathError{Op: "write", Err: syscall.EIO}, "EMFILE": errNoFiles, "ErrDiskFull": raft.ErrDiskFull,
			} {
				if name == "atomic" && role == "leader" {
					// The leader's first run is a trial, which only refuses the command.
					continue
				}
				bubble.Run(t, fmt.Sprint(name, "/", role, "/", cause), func(t *testing.T) {
					g, apps := startCashBoxes(t, opts...)
					ctx, app, key := t.Context(), apps[failing], typed.Key("payment")
					app.diskError.Store(&diskError)

					_, err := app.pay.Do(ctx, g.nodes[failing], 5, key)

					require.ErrorIs(t, err, raft.ErrFailed)
					require.NotErrorIs(t, err, typed.ErrRefused)
					<-g.nodes[failing].Done()
					require.ErrorContains(t, g.nodes[failing].Err(), "is an error of this member's disk")
					require.NotErrorIs(t, g.nodes[failing].Err(), raft.ErrFormat)
					require.Equal(t, 5, must(apps[2].pay.Do(ctx, g.nodes[2], 5, key)))

					g.start(app.NewMachine, failing)
					require.Equal(t, 5, must(app.pay.Do(ctx, g.nodes[failing], 5, key)))
					require.Equal(t, 5, must(app.sum.Do(ctx, g.nodes[failing], none{})))
				})
			}
		}
	}
}

// lastError reads a sequence to its end in the background.
func lastError[T any](values iter.Seq2[T, error]) <-chan error {
	ended := make(chan error, 1)
	go func() {
		var err error
		for _, err = range values {
		}
		ended <- err
	}()
	return ended
}

func TestDivergedMemberEndsItsWatchesAndFeeds(t *testing.T) {
	for name, isBusy := range map[string]bool{"idle": false, "busy": true} {
		bubble.Run(t, name, func(t *testing.T) {
			g, apps := startCashBoxes(t, typed.NoRollback())
			ctx, odd, app := t.Context(), g.nodes[1], apps[1]
			watch, feed := lastError(app.sum.Watch(ctx, odd, none{})), lastError(app.paid.Follow(ctx, odd, "", ""))
			time.Sleep(time.Second)
			must(app.damage.Do(ctx, odd, none{}))

			must(odd.Verify(ctx))

			for range 10 {
				if isBusy {
					must(apps[0].pay.Do(ctx, g.nodes[0], 1))
				}
				time.Sleep(time.Second)
			}
			require.Len(t, watch, 1)
			require.ErrorIs(t, <-watch, raft.ErrDiverged)
			require.ErrorIs(t, <-feed, raft.ErrDiverged)
			for _, err := range app.sum.Watch(ctx, odd, none{}, node.Mode(node.Stale)) {
				require.ErrorIs(t, err, raft.ErrDiverged, "a new watch gives no first value")
			}
			_, err := app.sum.Do(ctx, odd, none{})
			require.ErrorIs(t, err, raft.ErrDiverged)
			_, err = app.pay.Do(ctx, odd, 1, typed.Key("payment"))
			require.ErrorIs(t, err, raft.ErrDiverged)
			require.Equal(t, -100, must(app.sum.Do(ctx, odd, none{}, node.Mode(node.Stale))))
		})
	}
}

// divergeLeader leaves the first member leading with a state that is known to be wrong, because no other voter may lead.
func divergeLeader(g *crew, damage func()) {
	ctx, odd := g.t.Context(), g.nodes[0]
	must(odd.ChangePeers(ctx, node.SetPriority("n2", raft.NeverLeader), node.SetPriority("n3", raft.NeverLeader)))
	damage()
	require.Equal(g.t, []raft.PeerID{"n1"}, must(odd.Verify(ctx)).Diverged)
	time.Sleep(time.Second)
}

func TestDivergedLeaderGivesNoVerdict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, apps := startCashBoxes(t)
		divergeLeader(g, func() { must(apps[0].damage.Do(t.Context(), g.nodes[0], none{})) })
		_, err := apps[1].pay.Do(t.Context(), g.nodes[1], 5)
		require.ErrorIs(t, err, raft.ErrDiverged, "no other voter may lead")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		must(g.nodes[0].ChangePeers(t.Context(), node.SetPriority("n3", 0)))

		sum, err := apps[1].pay.Do(t.Context(), g.nodes[1], 5)

		require.NoError(t, err, "the next leader has tried the command")
		require.Equal(t, 5, sum)
	})
}

func TestDivergedLeaderDeliversNoEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, apps := startCashBoxes(t, typed.NoRollback())
		must(apps[1].pay.Do(t.Context(), g.nodes[1], 1))
		time.Sleep(time.Minute)
		divergeLeader(g, func() {
			apps[0].diskError.Store(new(errors.New("an error that only this member gets")))
			must(apps[1].pay.Do(t.Context(), g.nodes[1], 1))
		})

		must(apps[1].pay.Do(t.Context(), g.nodes[1], 1))
		time.Sleep(time.Minute)
		require.EqualValues(t, 1, apps[0].delivered.Load())

		must(g.nodes[0].ChangePeers(t.Context(), node.SetPriority("n3", 0)))
		time.Sleep(time.Minute)
		require.EqualValues(t, 2, apps[2].delivered.Load(), "the next leader delivers the right events")
	})
}

package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// acting is an application whose tally has an alarm, a feed and background work.
type acting struct {
	app    *typed.App[tally]
	remind *typed.CommandOf[time.Duration, struct{}]
	sum    *typed.QueryOf[struct{}, int]
	rings  *typed.FeedOf[int]

	mu        sync.Mutex
	delivered map[string]time.Time // when each group's last event came
	working   map[string]int       // the replicas of each group that have background work
}

func newActing() *acting {
	a := &acting{app: typed.New[tally](), delivered: map[string]time.Time{}, working: map[string]int{}}
	a.remind = typed.Command(a.app, "remind",
		func(s *tally, e raft.Entry, in time.Duration) (struct{}, error) {
			s.Due = e.Time.Add(in)
			return struct{}{}, nil
		})
	a.sum = typed.Query(a.app, "sum", func(s *tally, _ struct{}) (int, error) { return s.Sum, nil })
	due := func(s *tally) time.Time { return s.Due }
	typed.Alarm(a.app, "ring", due, func(s *tally, e raft.Entry) {
		s.Due, s.Sum = time.Time{}, s.Sum+1
		s.Rings.Append(e, "", s.Sum)
	})
	a.rings = typed.Feed(a.app, "rings", func(s *tally) *typed.Log[int] { return &s.Rings })
	a.rings.Deliver("bell", func(_ context.Context, group string, _ []typed.Event[int]) error {
		a.locked(func() { a.delivered[group] = time.Now() })
		return nil
	})
	typed.Background(a.app, func(ctx context.Context, group string, _ *node.Node) {
		a.locked(func() { a.working[group]++ })
		<-ctx.Done()
		time.Sleep(time.Second)
		a.locked(func() { a.working[group]-- })
	})
	return a
}

func (a *acting) locked(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
}

func (a *acting) start(t *testing.T, n int, adjust ...func(*node.HostOptions, *Options)) *rig {
	r := newRig(t, 0, adjust...)
	r.app = a.app
	for i := range n {
		r.start(raft.PeerID(fmt.Sprint("n", i+1)))
	}
	r.eventually("all have joined", func() bool { return len(r.state("n1").Processes()) == n })
	return r
}

// follow sends each value, and closes the channel after the error.
func (a *acting) follow(ctx context.Context, g *Group) (<-chan int, *error) {
	values, ended := make(chan int, 100), new(error)
	go func() {
		defer close(values)
		for batch, err := range a.rings.Follow(ctx, g, "", "") {
			*ended = err
			for _, e := range batch.Events {
				values <- e.Value
			}
		}
	}()
	return values, ended
}

func TestGroupsSleepUntilTheirAlarms(t *testing.T) {
	slow.Test(t)
	testSleepUntilAlarms(t, 10, 70*time.Second)
}

func TestLongThousandGroupsSleepUntilTheirAlarms(t *testing.T) {
	onlyLong(t)
	testSleepUntilAlarms(t, 1000, time.Hour)
}

func testSleepUntilAlarms(t *testing.T, groups int, in time.Duration) {
	inBubble(t, func(t *testing.T) {
		a := newActing()
		r := a.start(t, 3)
		n1 := r.up["n1"]
		var created sync.WaitGroup
		for i := range groups {
			created.Go(func() { require.NoError(t, n1.Create(r.minute(), fmt.Sprint("t", i))) })
		}
		created.Wait()
		due := time.Now().Add(in)
		for i := range groups {
			_, err := a.remind.Do(r.minute(), n1.Group(fmt.Sprint("t", i)), time.Until(due))
			require.NoError(t, err)
		}
		values, _ := a.follow(t.Context(), n1.Group("t0"))
		for _, wait := range []time.Duration{in / 2, in / 4, in / 5} {
			time.Sleep(wait)
			for _, c := range r.up {
				for n := range c.host.Groups() {
					require.True(t, n.Status().Sleeping, n.Status())
				}
			}
		}
		time.Sleep(time.Until(due) + 2*time.Second)
		require.Equal(t, 1, <-values)
		a.locked(func() {
			require.Len(t, a.delivered, groups)
			require.WithinRange(t, a.delivered["t7"], due, due.Add(2*time.Second))
			require.Equal(t, 3, a.working["t7"])
		})
		r.stop("n1")
		a.locked(func() { require.Equal(t, 2, a.working["t7"], "Stop has waited") })
	})
}

func TestFeedsAndWatchesFollowAGroupUntilTheirProcessIsCutOff(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newActing()
		r := &routes{rig: a.start(t, 4)}
		require.NoError(t, r.up["n1"].propose(r.minute(), directory.Command{Pause: new(true)}))
		require.NoError(t, r.up["n1"].Create(r.minute(), "acme"))
		time.Sleep(time.Second)
		for _, c := range r.up {
			switch n, ok := c.host.Group(c.dir.group("acme").ID); {
			case !ok:
				r.outsider = c
			case n.Status().Role == node.Leader:
				r.leader = c
			default:
				r.follower = c
			}
		}
		for round, c := range []*Cluster{r.outsider, r.follower} {
			values, ended := a.follow(t.Context(), c.Group("acme"))
			watched := make(chan error, 1)
			go func() {
				for _, err := range a.sum.Watch(t.Context(), c.Group("acme"), struct{}{}) {
					if err != nil {
						watched <- err
					}
				}
			}()
			time.Sleep(15 * time.Second)
			_, err := a.remind.Do(r.minute(), c.Group("acme"), 5*time.Second)
			require.NoError(t, err)
			if round == 0 {
				// A watch whose query is running when its process ends is not passed on, so let that query finish.
				time.Sleep(time.Second)
				r.kill(r.leader.hostOpts.ID)
			}
			require.Equal(t, round+1, <-values)
			time.Sleep(15 * time.Second)
			require.Empty(t, watched)

			r.freeze(c)
			require.Less(t, timeOf(func() {
				_, open := <-values
				require.False(t, open)
				require.ErrorIs(t, *ended, raft.ErrNoLeader)
				require.ErrorIs(t, <-watched, raft.ErrNoLeader)
			}), 20*time.Second)
			r.setLinksOf(c, transport.Link{})
		}
	})
}

package cluster

import (
	"errors"
	"iter"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// withQuery returns a release of the application that has the query "get".
func withQuery[A, R any](f func(*tally, A) (R, error)) (*typed.App[tally], *typed.QueryOf[A, R]) {
	app := typed.New[tally]()
	typed.Command(app, "add", func(s *tally, _ raft.Entry, n int) (int, error) {
		s.Sum += n
		return s.Sum, nil
	})
	return app, typed.Query(app, "get", f)
}

// upgrade restarts a process with another release, and finds the group's leader again.
func (r *routes) upgrade(c *Cluster, app *typed.App[tally]) *Cluster {
	r.stop(c.hostOpts.ID)
	r.app = app
	c = r.start(c.hostOpts.ID)
	time.Sleep(3 * time.Second)
	for _, c := range r.up {
		switch n, ok := c.host.Group(r.id); {
		case !ok:
			r.outsider = c
		case n.Status().Role == node.Leader:
			r.leader = c
		default:
			r.follower = c
		}
	}
	return c
}

func TestQueryIsAnsweredByAProgramThatKnowsIt(t *testing.T) {
	slow.Test(t)
	type (
		oldArg   struct{ Plus int }
		newArg   struct{ Plus, Times int }
		oldValue struct{ Sum int }
		newValue struct{ Sum, Double int }
	)
	newApp, get := withQuery(func(s *tally, a newArg) (newValue, error) {
		return newValue{s.Sum * a.Times, 2 * s.Sum}, nil
	})
	lacksResult, _ := withQuery(func(*tally, newArg) (oldValue, error) { return oldValue{}, nil })
	lacksArg, _ := withQuery(func(*tally, oldArg) (newValue, error) { return newValue{}, nil })
	for name, oldApp := range map[string]*typed.App[tally]{
		"new query": tallyApp, "new field in the result": lacksResult, "in the argument": lacksArg,
	} {
		t.Run(name, func(t *testing.T) {
			withRoutes(t, func(t *testing.T, r *routes) {
				r.add(r.leader, 1)
				for _, id := range r.holders(r.id) {
					r.upgrade(r.up[id], oldApp)
				}
				outsider := r.upgrade(r.outsider, newApp)
				modes := []node.ReadOption{{}, node.Mode(node.Stale)}
				for _, mode := range modes {
					require.Less(t, timeOf(func() {
						_, err := get.Do(r.minute(), outsider.Group("acme"), newArg{Times: 3}, mode)
						require.ErrorIs(t, err, raft.ErrVersion)
					}), 3*time.Second)
				}

				canary := r.upgrade(r.follower, newApp)
				require.NotSame(t, r.leader, canary)
				for _, c := range []*Cluster{canary, outsider} {
					for _, mode := range modes {
						value, err := get.Do(r.minute(), c.Group("acme"), newArg{Times: 3}, mode)
						require.NoError(t, err)
						require.Equal(t, newValue{3, 2}, value)
					}
				}
				next, stop := iter.Pull2(get.Watch(r.minute(), outsider.Group("acme"), newArg{Times: 3}))
				defer stop()
				for sum := 1; sum < 3; sum++ {
					value, err, _ := next()
					require.NoError(t, err)
					require.Equal(t, newValue{3 * sum, 2 * sum}, value)
					time.AfterFunc(time.Second, func() {
						_, _ = r.leader.Group("acme").Apply(t.Context(), tallyAdd.Encode(1))
					})
				}
			})
		})
	}
}

// withFatal gives all processes a query that ends its process, after a while, if the sum is at
// least its argument. It counts those ends.
func (r *routes) withFatal(after time.Duration) (fatal *typed.QueryOf[int, int], _ *atomic.Int32) {
	ended := new(atomic.Int32)
	for _, id := range append(r.holders(r.id), r.outsider.hostOpts.ID) {
		var app *typed.App[tally]
		app, fatal = withQuery(func(s *tally, limit int) (int, error) {
			if s.Sum >= limit {
				ended.Add(1)
				time.Sleep(after) // until its stack is full
				r.net.Partition([]string{rigAddr(id)})
			}
			return s.Sum / 2, nil
		})
		r.upgrade(r.up[id], app)
	}
	r.delayAll(time.Millisecond)
	return fatal, ended
}

func TestFatalQueryCrashesOnlyOneProcess(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		mode  node.ReadMode
		after time.Duration
	}{
		"linearizable": {node.ReadIndex, time.Millisecond}, "stale": {node.Stale, 5 * time.Millisecond},
		"before it is acknowledged": {node.Stale, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withRoutes(t, func(t *testing.T, r *routes) {
				fatal, ended := r.withFatal(c.after)
				_, err := fatal.Do(r.minute(), r.outsider.Group("acme"), 0, node.Mode(c.mode))
				require.ErrorIs(t, err, raft.ErrNoLeader)
				require.ErrorContains(t, err, "not passed on")
				require.EqualValues(t, 1, ended.Load())
				_, err = r.outsider.Group("acme").Apply(r.minute(), tallyAdd.Encode(1))
				require.NoError(t, err)
			})
		})
	}
}

func TestFatalWatchCrashesOnlyOneProcess(t *testing.T) {
	slow.Test(t)
	withRoutes(t, func(t *testing.T, r *routes) {
		fatal, ended := r.withFatal(5 * time.Millisecond)
		var adding sync.WaitGroup
		defer adding.Wait()
		adding.Go(func() {
			for range 3 { // the first one leaves the result as it is
				time.Sleep(15 * time.Second)
				_, _ = r.leader.Group("acme").Apply(t.Context(), tallyAdd.Encode(1))
			}
		})
		var seen []int
		var end error
		for half, err := range fatal.Watch(r.within(time.Hour), r.outsider.Group("acme"), 3) {
			end = err
			if err == nil {
				seen = append(seen, half)
			}
		}
		require.Equal(t, []int{0, 1}, seen)
		require.ErrorContains(t, end, "not passed on")
		require.EqualValues(t, 1, ended.Load())
	})
}

func TestWatchThatWaitsOutlastsCrashes(t *testing.T) {
	slow.Test(t)
	withRoutes(t, func(t *testing.T, r *routes) {
		g := r.outsider.Group("acme")
		next, stop := iter.Pull2(tallySum.Watch(r.within(time.Hour), g, struct{}{}))
		defer stop()
		var crashes sync.WaitGroup
		defer crashes.Wait()
		crashes.Go(func() {
			for range 3 {
				time.Sleep(5 * time.Second)
				leader := r.replica("acme").Status().Leader.ID
				r.kill(leader)
				time.Sleep(3 * time.Second)
				r.start(leader)
			}
			r.add(r.outsider, 1, typed.Key("k"))
		})
		for want := range 2 {
			sum, err, _ := next()
			require.NoError(t, err)
			require.Equal(t, want, sum)
		}
	})
}

func TestEveryProcessServesWithOneLinkCut(t *testing.T) {
	slow.Test(t)
	refused, silent := transport.Link{Cut: true}, transport.Link{Drop: 1}
	for name, cut := range map[string]struct{ to, from transport.Link }{
		"both": {refused, silent}, "to the leader": {to: silent}, "from the leader": {from: refused},
	} {
		t.Run(name, func(t *testing.T) {
			withRoutes(t, func(t *testing.T, r *routes) {
				r.delayAll(time.Millisecond)
				total, leader := 0, rigAddr(r.leader.hostOpts.ID)
				for _, c := range []*Cluster{r.outsider, r.follower} {
					r.add(c, 0)
					r.net.SetLink(rigAddr(c.hostOpts.ID), leader, cut.to)
					r.net.SetLink(leader, rigAddr(c.hostOpts.ID), cut.from)
					total++ // a call that is the first to meet the cut may be lost in it
					require.Equal(t, total, r.add(c, 1, typed.Key(string(c.hostOpts.ID))))
					time.Sleep(5 * time.Second)
					require.Less(t, timeOf(func() {
						for _, c := range r.up {
							total++
							require.Equal(t, total, r.add(c, 1))
							require.Equal(t, total, r.sum(c))
							require.Equal(t, total, r.sum(c, node.MaxStale(time.Nanosecond)))
						}
					}), time.Second)
					r.delayAll(time.Millisecond)
					time.Sleep(3 * time.Second)
				}
			})
		})
	}
}

func TestDetourReachesAGroupOfOne(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &routes{rig: newRig(t, 3, func(_ *node.HostOptions, o *Options) { o.Replicas = 1 })}
		require.NoError(t, r.up["n1"].Create(r.minute(), "acme"))
		holder, caller := r.holders(r.up["n1"].dir.group("acme").ID)[0], raft.PeerID("n1")
		if holder == caller {
			caller = "n2"
		}
		r.net.SetLink(rigAddr(caller), rigAddr(holder), transport.Link{Cut: true})
		require.Equal(t, 1, r.add(r.up[caller], 1, typed.Key("first")))
		require.Equal(t, 2, r.add(r.up[caller], 1))
		require.Equal(t, 2, r.sum(r.up[caller]))
	})
}

// The leader has the command, and its answer is lost on the detour.
func TestCommandOnADetourIsSentOnce(t *testing.T) {
	slow.Test(t)
	withRoutes(t, func(t *testing.T, r *routes) {
		const delay = 10 * time.Millisecond
		outsider, leader := rigAddr(r.outsider.hostOpts.ID), rigAddr(r.leader.hostOpts.ID)
		r.delayAll(delay)
		r.net.SetLink(outsider, leader, transport.Link{Cut: true})
		time.Sleep(3 * time.Second)
		r.add(r.outsider, 0)
		n, _ := r.leader.host.Group(r.id)
		before := n.Status().Last
		var cut sync.WaitGroup
		cut.Go(func() {
			for n.Status().Last == before && sleep(t.Context(), delay/2) {
			}
			r.freeze(r.outsider)
			time.Sleep(3 * time.Second)
			r.delayAll(delay)
		})
		_, err := tallyAdd.Do(r.minute(), r.outsider.Group("acme"), 1)
		require.ErrorIs(t, err, rpc.ErrNoAnswer)
		require.Equal(t, raft.Unknown, raft.OutcomeOf(err))
		cut.Wait()
		require.Equal(t, 1, r.sum(r.outsider))
	})
}

func TestHangingGroupTakesOnlyItsShare(t *testing.T) {
	slow.Test(t)
	withRoutes(t, func(t *testing.T, r *routes) {
		const limit = 16
		for _, c := range r.up {
			c.offer(groupService, limit)
		}
		require.NoError(t, r.leader.Create(r.minute(), "other"))
		var calls sync.WaitGroup
		var busy atomic.Int32
		r.add(r.outsider, 0)
		for range 2 * limit {
			time.Sleep(time.Millisecond)
			calls.Go(func() { // it waits like those of a state machine that hangs
				_, err := tallySum.Do(r.within(time.Second), r.outsider.Group("acme"), struct{}{},
					node.AtLeast(1000))
				assert.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
				if errors.Is(err, raft.ErrBusy) {
					busy.Add(1)
				}
			})
		}
		time.Sleep(time.Millisecond)
		require.EqualValues(t, 2*limit-limit/2, busy.Load())
		// Wherever the other group is, the crowded process has room to answer for it.
		other := groupCall{op: opApply, group: r.leader.dir.group("other").ID, body: tallyAdd.Encode(1)}
		crowded := raft.Peer{ID: r.leader.hostOpts.ID, Addr: rigAddr(r.leader.hostOpts.ID)}
		if _, err := r.outsider.rpc.Call(r.minute(), crowded, groupService, other.encode()); err != nil {
			require.ErrorIs(t, err, raft.ErrNotLeader)
		}
		calls.Wait()
		time.Sleep(time.Millisecond)
		require.Equal(t, 1, r.add(r.outsider, 1))
	})
}

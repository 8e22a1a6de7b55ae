package placement_test

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

func TestNewProcessesGetTheirShare(t *testing.T) {
	withFleet(t, 5, func(t *testing.T, f *fleet) {
		plan := f.must(f.Rebalance(t.Context()))
		require.Equal(t, plan, f.must(f.Rebalance(t.Context())), "planning changes nothing")

		f.Parallel = 2
		active, ended := map[raft.GroupID]bool{}, 0
		require.NoError(t, f.Run(t.Context(), plan, func(p placement.Progress) {
			active[p.Step.Group], ended = true, p.Ended
			if p.Phase == "" {
				delete(active, p.Step.Group)
			}
			assert.LessOrEqual(t, len(active), f.Parallel)
		}))
		require.Len(t, plan.Steps, ended)
		f.requireWhole()
		for _, l := range f.must(f.Rebalance(t.Context())).Loads {
			require.Equal(t, [2]int{3, 1}, [2]int{l.Replicas, l.Leaders}, l.ID)
		}

		f.run(f.DrainLeaders(t.Context(), "a"))
		a := f.must(f.RebalanceLeaders(t.Context())).Loads[0]
		require.Equal(t, placement.Load{ID: "a", Replicas: 3, ReplicasAfter: 3, LeadersAfter: 1}, a)
	})
}

// interrupted runs a plan that ends with its nth POST, whose answer is lost.
func (f *fleet) interrupted(plan placement.Plan, n int) error {
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	return f.through(func(r *http.Request) (*http.Response, error) {
		response, err := f.RoundTrip(r)
		if r.Method == http.MethodPost {
			n--
			if n == 0 {
				cancel()
				return nil, ctx.Err()
			}
		}
		return response, err
	}).Run(ctx, plan, nil)
}

func TestMoveCanBeInterruptedAnywhere(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		to := raft.PeerID("d")
		for n := 1; ; n++ {
			from := f.Leader("g0").Status().ID
			err := f.interrupted(f.must(f.Move(t.Context(), "g0", from, to)), n)
			settle()
			require.Equal(t, 1, f.Leader("g0").Health().Spare, n)
			f.run(f.Move(t.Context(), "g0", from, to))
			f.requireWhole()
			require.NotContains(t, f.holders("g0"), from)
			to = from
			if err == nil {
				require.Greater(t, n, 7)
				return
			}
		}
	})
}

func TestRebalanceCleansUpAfterAnInterruptedMove(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		for n := 1; f.holders("g0") == "abc"; n++ {
			require.Error(t, f.interrupted(f.must(f.Move(t.Context(), "g0", "a", "d")), n))
			settle()
			f.run(f.Rebalance(t.Context()))
			f.requireWhole()
		}
	})
}

// Each request of a move arrives once more, after the replica was moved back.
func TestDelayedRequestsDoNoHarm(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		var sent []*http.Request
		require.NoError(t, f.through(func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPost {
				sent = append(sent, r.Clone(t.Context()))
			}
			return f.RoundTrip(r)
		}).Run(t.Context(), f.must(f.Move(t.Context(), "g0", "a", "d")), nil))
		settle()
		f.run(f.Move(t.Context(), "g0", "d", "a"))
		for _, r := range sent {
			response, err := f.RoundTrip(r)
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			require.Contains(t, f.holders("g0"), "abc", r.URL)
		}
		settle()
		f.run(f.Rebalance(t.Context()))
		f.requireWhole()
		require.Equal(t, "abc", f.holders("g0"))
	})
}

func TestTwoOperatorsRunTheSamePlan(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		plan := f.must(f.Drain(t.Context(), "a"))
		var operators sync.WaitGroup
		for range 2 {
			operators.Go(func() { assert.NoError(t, f.Run(t.Context(), plan, nil)) })
		}
		operators.Wait()
		f.requireWhole()
		require.Empty(t, f.must(f.Drain(t.Context(), "a")).Steps)
	})
}

func TestOperatorsRunConflictingPlans(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		var operators sync.WaitGroup
		for seed := range uint64(3) {
			var mu sync.Mutex // notices are posted to all processes at once
			r := rand.New(rand.NewPCG(seed, 0))
			draw := func(n int) int {
				mu.Lock()
				defer mu.Unlock()
				return r.IntN(n)
			}
			slow := f.through(func(q *http.Request) (*http.Response, error) {
				if q.Method == http.MethodPost {
					time.Sleep(time.Duration(draw(8)*draw(40)) * time.Millisecond)
				}
				return f.RoundTrip(q)
			})
			slow.Parallel = 1
			operators.Go(func() {
				for range 8 {
					plan, err := slow.Drain(t.Context(), raft.PeerID('a'+rune(draw(5))))
					assert.NoError(t, err)
					_ = slow.Run(t.Context(), plan, nil) // another operator may have come first
				}
			})
		}
		operators.Wait()
		settle()
		f.run(f.Rebalance(t.Context()))
		f.requireWhole()
	})
}

func TestOnlyTheDeadProcessCanBeDrained(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		old := f.must(f.Move(t.Context(), "g0", "b", "d"))
		f.Kill("a")
		settle()
		settle()
		const reason = "the group is unhealthy: a: "
		require.ErrorContains(t, f.Run(t.Context(), old, nil), reason)
		require.ErrorContains(t, f.Run(t.Context(), f.must(f.Drain(t.Context(), "b")), nil), reason)
		_, err := f.Rebalance(t.Context())
		require.ErrorContains(t, err, "needs an answer from every address")
		require.Equal(t, "bc", f.holders("g0"))

		f.run(f.Drain(t.Context(), "a"))
		f.requireWhole()
	})
}

func TestRebalanceRefillsALostDisk(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.Kill("a")
		f.Wipe("a")
		f.boot("a")
		settle()
		f.run(f.Rebalance(t.Context()))
		f.requireWhole()
	})
}

func TestReplicateAddsNoMoreThanWanted(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		_, err := f.Leader("g0").ChangePeers(t.Context(), node.Remove("b", "c"))
		require.NoError(t, err)
		settle()
		other := f.Cluster
		other.Addrs = []string{"http://a", "http://d", "http://e"}
		late := f.must(other.Replicate(t.Context(), 3))
		require.Len(t, late.Steps, 2)
		f.run(f.Replicate(t.Context(), 3))
		f.run(late, nil)
		f.requireWhole()
	})
}

func TestFailedMoveIsUndone(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.refuseOn("d")
		err := f.Run(t.Context(), f.must(f.Move(t.Context(), "g0", "a", "d")), nil)
		require.ErrorContains(t, err, "no room for it")
		f.requireWhole()

		f.Net.Partition([]string{"a:1", "b:1", "c:1"}, []string{"e:1"})
		err = f.Run(t.Context(), f.must(f.Move(t.Context(), "g0", "a", "e")), nil)
		require.ErrorContains(t, err, "has not settled: e: ")
		f.requireWhole()
	})
}

// The leader itself lets no voter join before it has caught up, but asks nothing of a learner.
func TestLearnerStaysUntilItsSuccessorHasCaughtUp(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		_, err := f.Leader("g0").ChangePeers(t.Context(), node.Demote("a"))
		require.NoError(t, err)
		settle()
		f.Net.Partition([]string{"a:1", "b:1", "c:1"}, []string{"d:1"})
		require.Error(t, f.Run(t.Context(), f.must(f.Move(t.Context(), "g0", "a", "d")), nil))
		require.Equal(t, "abc", f.holders("g0"))
	})
}

func TestMoveKeepsRoleAndPriority(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		_, err := f.Leader("g0").ChangePeers(t.Context(), node.Demote("a"), node.SetPriority("b", 7))
		require.NoError(t, err)
		for _, m := range [][2]raft.PeerID{{"a", "d"}, {"b", "e"}} {
			settle()
			f.run(f.Move(t.Context(), "g0", m[0], m[1]))
		}
		settle()
		s := f.Leader("g0").Status()
		require.Equal(t, f.Peers("d"), s.Configuration.Learners)
		require.Equal(t, raft.Peer{ID: "e", Addr: "e:1", Priority: 7}, s.Leader)
		require.Empty(t, f.must(f.Rebalance(t.Context())).Steps)
	})
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		ctx := t.Context()
		errOf := func(_ placement.Plan, err error) error { return err }
		twice := f.Cluster
		twice.Addrs = []string{"http://a", "http://me:secret@a/"}
		for want, err := range map[string]error{
			"has the group":           errOf(f.Move(ctx, "g7", "a", "d")),
			"source is not a member":  errOf(f.Move(ctx, "g0", "e", "d")),
			"a member already":        errOf(f.Move(ctx, "g0", "a", "b")),
			"target is not among":     errOf(f.Move(ctx, "g0", "a", "x")),
			`"x" is no process`:       errOf(f.Move(ctx, "g0", "x", "a")),
			`"A" is no process`:       errOf(f.Drain(ctx, "A")),
			`"" is no process`:        errOf(f.Drain(ctx, "")),
			"me:xxxxx@a/ answer as a": errOf(twice.Rebalance(ctx)),
			"need 1 to 5":             errOf(f.Replicate(ctx, 6)),
			"Addrs is empty":          errOf(placement.Cluster{}.Rebalance(ctx)),
		} {
			require.ErrorContains(t, err, want)
		}

		// Another group of the same name looks like a leftover.
		_, err := f.Process("d").StartReplica(
			node.Options{Group: "g0", Peers: f.Peers("d"), Bootstrap: node.BootstrapIfEmpty})
		require.NoError(t, err)
		settle()
		require.ErrorContains(t, f.Run(ctx, f.must(f.Rebalance(ctx)), nil), "of the same name")
		require.Equal(t, "abcd", f.holders("g0"))
	})
}

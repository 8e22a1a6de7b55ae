package placement_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	rig "github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

func TestOldProcessesAreDrainedOneAfterAnother(t *testing.T) {
	slow.Test(t)
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		old := []raft.PeerID{"old1", "old2", "old3"}
		f.boot(append(old, "new1", "new2", "new3")...)
		f.found(3, old...)
		for _, id := range old {
			f.run(f.Drain(t.Context(), id))
			f.Stop(id)
			f.Boot(id)
			require.True(t, f.Process(id).Status().Drained)
			settle()
		}
		f.Stop(old...)
		f.requireWhole()
		f.Cluster = f.Operator() // three silent addresses could hide a group
		require.Empty(t, f.must(f.Drain(t.Context(), "old1")).Steps)
	})
}

func TestDrainOfAProcessThatIsDownOutlastsAllOthers(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.Kill("a")
		settle()
		settle()
		f.run(f.Drain(t.Context(), "a"))
		f.boot("x", "y")
		f.run(f.RebalanceLeaders(t.Context())) // any run passes the notice on
		f.Boot("a")
		plan := f.must(f.Operator("a", "x", "y", f.Leader("g0").Status().ID).Replicate(t.Context(), 4))
		require.Equal(t, raft.PeerID("x"), plan.Steps[0].To)

		f.Cluster = f.Operator("a", "x")
		f.run(placement.Plan{}, nil)
		require.True(t, f.Process("a").Status().Drained)
	})
}

func TestOnlyAnExplicitPlanStepEndsADrain(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		ctx := t.Context()
		f.run(f.Drain(ctx, "a"))
		settle()
		f.run(f.RebalanceLeaders(ctx))
		f.run(f.Operator("b", "c", "d", "e").Rebalance(ctx))
		require.ErrorContains(t, f.Run(ctx, f.must(f.Replicate(ctx, 5)), nil), "a: the target is drained")
		require.Empty(t, f.stored("a"))

		settle()
		plan := f.must(f.Rebalance(ctx))
		require.Equal(t, "end the drain of a: it takes replicas again", plan.Steps[0].String())
		require.True(t, f.Process("a").Status().Drained)
		f.run(plan, nil)
		require.False(t, f.Process("a").Status().Drained)
		require.Len(t, f.stored("a"), 1)
	})
}

func TestMoveToADrainedProcessEndsTheDrain(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		earlier := f.must(f.Move(t.Context(), "g0", "a", "d"))
		f.run(f.Drain(t.Context(), "d")) // it has nothing
		require.ErrorContains(t, f.Run(t.Context(), earlier, nil), "the target is drained")
		f.run(f.Move(t.Context(), "g0", "a", "d"))
		require.False(t, f.Process("d").Status().Drained)
		f.requireWhole()
	})
}

func TestRetiredProcessNeverGetsReplicas(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		ctx := t.Context()
		f.run(f.Drain(ctx, "a"))
		settle()
		earlier := f.must(f.Rebalance(ctx))
		f.run(f.Retire(ctx, "a"))
		require.ErrorContains(t, f.Run(ctx, earlier, nil), "a is retired")

		f.Stop("a")
		f.Wipe("a")
		f.Boot("a")
		settle()
		f.run(f.Rebalance(ctx))
		f.run(f.Drain(ctx, "a"))
		_, err := f.Move(ctx, "g0", "b", "a")
		require.ErrorContains(t, err, "retired")
		_, err = f.Process("a").StartReplica(node.Options{Group: "new"})
		require.ErrorContains(t, err, "retired")
		require.True(t, f.Process("a").Status().Retired)
		require.Empty(t, f.stored("a"))
		f.requireWhole()
	})
}

func TestDrainReportsReplicasAddedSinceItsPlan(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		plan := f.must(f.Drain(t.Context(), "a"))
		f.found(1, "a", "b", "c")
		require.ErrorContains(t, f.Run(t.Context(), plan, nil), "a still has 1 of the groups, such as g1")
	})
}

func TestConcurrentDrainsDoNotMoveReplicasToEachOther(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.found(1, "b", "c", "d")
		ids, errs := []raft.PeerID{"a", "d"}, make([]error, 2)
		plans := []placement.Plan{f.must(f.Drain(t.Context(), "a")), f.must(f.Drain(t.Context(), "d"))}
		var operators sync.WaitGroup
		for i, plan := range plans {
			operators.Go(func() { errs[i] = f.Run(t.Context(), plan, nil) })
		}
		operators.Wait()
		for i, id := range ids {
			require.True(t, errs[i] != nil || f.stored(id) == nil, "the drain of %s is not done", id)
			settle()
			f.run(f.Drain(t.Context(), id))
		}
		f.Stop(ids...)
		f.requireWhole()
	})
}

func TestDrainSaysHowToShrinkAGroupThatIsEverywhere(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.found(1, f.Running()...)
		err := f.Run(t.Context(), f.must(f.Drain(t.Context(), "d")), nil)
		require.ErrorContains(t, err, "1 of 1 steps are done, but the plan has skipped 1 of the groups")
		require.ErrorContains(t, err, "raftctl remove d --group g1")

		_, err = f.Leader("g1").ChangePeers(t.Context(), node.Remove("d"))
		require.NoError(t, err)
		settle()
		f.run(f.Drain(t.Context(), "d"))
		require.Empty(t, f.stored("d"))
	})
}

// withoutNotices returns an operator who sees no notices in the reports of some processes.
func (f *fleet) withoutNotices(ids ...raft.PeerID) placement.Cluster {
	return f.through(func(r *http.Request) (*http.Response, error) {
		if !slices.Contains(ids, raft.PeerID(r.URL.Host)) {
			return f.RoundTrip(r)
		}
		require.False(f.t, strings.HasSuffix(r.URL.Path, "/notices"))
		response, err := f.RoundTrip(r)
		if err == nil && r.Method == http.MethodGet {
			var report map[string]json.RawMessage
			require.NoError(f.t, json.NewDecoder(response.Body).Decode(&report))
			delete(report, "notices")
			text, _ := json.Marshal(report)
			response.Body = io.NopCloser(bytes.NewReader(text))
		}
		return response, err
	})
}

func TestDrainedProcessRejectsMoveByOperatorWhoHasMissedTheDrain(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.run(f.Drain(t.Context(), "d"))
		f.Cluster = f.withoutNotices(f.Running()...)
		err := f.Run(t.Context(), f.must(f.Move(t.Context(), "g0", "a", "d")), nil)
		require.ErrorContains(t, err, "d is drained")
		f.requireWhole()
	})
}

// A configuration can't list an address twice, so a process that has inherited a dead member's address can't replace it.
func TestDrainPassesOverTheProcessAtTheAddressOfTheDeadOne(t *testing.T) {
	slow.Test(t)
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.boot("a", "b", "c")
		f.found(2, "a", "b", "c")
		f.Kill("c")
		f.Fleet.Addrs["heir"] = f.Peers("c")[0].Addr
		f.boot("heir")
		settle()
		settle()
		plan := f.must(f.Drain(t.Context(), "c"))
		require.Len(t, plan.Skipped, 2)
		require.Contains(t, plan.Skipped[0].Reason, "start the target at another address")

		// The heir sorts before the other targets, so it would be the first choice, and the substitute for the one that refuses.
		f.BeforeReplica = func(id raft.PeerID, _ *node.Options, _ *rig.State) error {
			if id == "refuses" {
				return errors.New("refused")
			}
			return nil
		}
		f.boot("refuses", "spare")
		f.run(f.Drain(t.Context(), "c"))
		require.Len(t, f.stored("spare"), 2)
		f.requireWhole()

		f.run(f.Drain(t.Context(), "spare"))
		require.Len(t, f.stored("heir"), 2)
		f.requireWhole()
	})
}

// A process may need the memory or the disk space of its leftover replicas for the replicas that the same plan moves there.
func TestRunDeletesLeftoversInTheOrderOfThePlan(t *testing.T) {
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.Found("early", "e", "d")
		settle()
		_, err := f.Leader("early").ChangePeers(t.Context(), node.Remove("d"))
		require.NoError(t, err)
		settle()
		var isDeleted atomic.Bool
		f.AfterDeletion = func(id raft.PeerID, g raft.GroupID) { isDeleted.CompareAndSwap(false, id == "d" && g == "early") }
		f.BeforeReplica = func(id raft.PeerID, _ *node.Options, _ *rig.State) error {
			assert.True(t, isDeleted.Load(), "%s starts a replica before the leftover is deleted", id)
			return nil
		}
		f.Parallel = 1
		plan := f.must(f.Rebalance(t.Context()))
		require.Equal(t, "early: delete the leftover replica on d", plan.Steps[0].String())

		f.run(plan, nil)

		require.Len(t, f.stored("d"), 1)
	})
}

// A hung replica leaves its group, but can't be deleted. Each later plan tries those deletions again, and enough of them make a
// run give up.
func TestRepeatedDrainGetsPastReplicasThatHang(t *testing.T) {
	slow.Test(t)
	const hung, healthy = 22, 2
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		release := make(chan struct{})
		resume := sync.OnceFunc(func() { close(release) })
		defer resume()
		var hangs atomic.Bool
		f.BeforeReplica = func(id raft.PeerID, _ *node.Options, s *rig.State) error {
			s.Before = func() {
				if id == "c" && hangs.Load() {
					<-release
				}
			}
			return nil
		}
		f.boot("a", "b", "c", "d")
		f.found(hung+healthy, "a", "b", "c")
		f.run(f.DrainLeaders(t.Context(), "c"))
		hangs.Store(true)
		for _, g := range f.stored("c")[:hung] {
			_, err := f.Leader(g).Apply(t.Context(), []byte("hang"))
			require.NoError(t, err)
			f.written[g] = append(f.written[g], "hang")
		}
		settle()

		f.Patience = 5 * time.Second
		var err error
		for range 2 {
			err = f.Run(t.Context(), f.must(f.Drain(t.Context(), "c")), nil)
			require.Error(t, err)
		}
		for g := range f.written {
			assert.False(t, f.Leader(g).Status().Configuration.IsVoter("c"), g)
		}
		assert.Len(t, f.stored("c"), hung)
		assert.ErrorContains(t, err, "delete the leftover replica on c")
		for line := range strings.Lines(err.Error()) {
			assert.Contains(t, line, "still waits for the state machine or the disk; if that lasts, restart this process")
		}

		resume()
		settle()
		f.run(f.Drain(t.Context(), "c"))
		f.requireWhole()
	})
}

package placement_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// deleteGroup deletes a group through the operator.
func (f *fleet) deleteGroup(g raft.GroupID) {
	f.t.Helper()
	delete(f.written, g)
	f.run(f.DeleteGroup(f.t.Context(), g))
}

// requireGone checks that no running process has the group, or its state machine.
func (f *fleet) requireGone(g raft.GroupID) {
	f.t.Helper()
	require.Empty(f.t, f.Holders(g))
	for _, id := range f.Running() {
		require.Nil(f.t, f.Process(id).State(g), id)
	}
}

// foundAgain uses the name of a deleted group, and checks that the new group is empty.
func (f *fleet) foundAgain(g raft.GroupID, voters ...raft.PeerID) {
	f.t.Helper()
	f.Found(g, voters...)
	require.NoError(f.t, f.Apply(g, "new"))
	f.written[g] = []string{"new"}
	commands, err := f.Read(f.Leader(g).Status().ID, g)
	require.NoError(f.t, err)
	require.Equal(f.t, f.written[g], commands)
}

func TestGroupIsDeletedWhileAProcessIsDown(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.Kill("c")
		plan := f.must(f.DeleteGroup(t.Context(), "g0"))
		require.Equal(t, "g0: delete the group for good, with all its data", plan.Steps[0].String())
		require.Equal(t, 1, plan.Loads[0].ReplicasAfter)
		require.Equal(t, "ab", f.holders("g0"), "planning changes nothing")
		f.deleteGroup("g0")
		f.requireGone("g0")
		require.Empty(t, f.must(f.DeleteGroup(t.Context(), "g0")).Steps)

		settle()
		settle()
		f.run(f.Drain(t.Context(), "c")) // it is replaced, so no group knows it any more
		f.Stop("a", "b")
		f.Boot("a", "b", "c")
		settle()
		settle()
		f.requireGone("g0")
	})
}

func TestPlansDeleteAReplicaWhoseVotersAreAllGone(t *testing.T) {
	slow.Test(t)
	for name, started := range map[string]bool{"running": true, "only stored": false} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(t *testing.T, f *fleet) {
				f.Kill("c")
				f.deleteGroup("g0")
				f.Kill("a", "b")
				if started {
					f.Boot("c")
				} else {
					f.Open("c")
				}
				f.boot()
				settle()
				require.Equal(t, "c", f.holders("g0"))
				require.Equal(t, "purge", f.must(f.Rebalance(t.Context())).Steps[0].Kind)
				f.run(f.Drain(t.Context(), "c"))
				f.requireGone("g0")
			})
		})
	}
}

// reaching returns an operator whose changes reach only one process.
func (f *fleet) reaching(id string) placement.Cluster {
	return f.through(func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodPost && r.URL.Host != id {
			return nil, errors.New("interrupted")
		}
		return f.RoundTrip(r)
	})
}

func TestDeletionThatOneProcessHasStoredIsCompleted(t *testing.T) {
	slow.Test(t)
	withFleet(t, 0, func(t *testing.T, f *fleet) {
		for _, only := range []string{"a", "d"} { // a voter, and a process without a replica
			f.foundAgain("g", "a", "b", "c")
			delete(f.written, "g")
			plan := f.must(f.DeleteGroup(t.Context(), "g"))
			require.ErrorContains(t, f.reaching(only).Run(t.Context(), plan, nil), "could go on")
			settle()
			settle()
			if only == "d" {
				f.run(f.Rebalance(t.Context()))
			}
			f.requireGone("g")
		}
	})
}

func TestNoMoveBringsADeletedGroupBack(t *testing.T) {
	slow.Test(t)
	withFleet(t, 0, func(t *testing.T, f *fleet) {
		for _, phase := range []int{1, 2, 3} {
			f.foundAgain("g", "a", "b", "c")
			settle()
			move := f.must(f.Move(t.Context(), "g", "a", "d"))
			deletion := f.must(f.DeleteGroup(t.Context(), "g"))
			delete(f.written, "g")
			_ = f.Run(t.Context(), move, func(placement.Progress) { // it may fail
				phase--
				if phase == 0 {
					f.run(deletion, nil)
				}
			})
			settle()
			f.run(f.Rebalance(t.Context()))
			f.requireGone("g")
		}
	})
}

func TestOldPlanDoesNotDeleteANewGroupOfTheSameName(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		plan := f.must(f.DeleteGroup(t.Context(), "g0"))
		f.deleteGroup("g0")
		f.foundAgain("g0", "a", "b", "c")
		settle()
		f.run(plan, nil)
		f.requireWhole()
	})
}

func TestNameIsUsedAgainBeforeAllHaveDeletedIt(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.Kill("c")
		f.deleteGroup("g0")
		f.foundAgain("g0", "a", "b", "c")
		f.AfterDeletion = nil // c deletes the old replica while it is a voter of the new group
		f.Boot("c")
		settle()
		settle()
		f.run(f.Rebalance(t.Context()))
		f.requireWhole()
	})
}

func TestDeletedGroupIsBootstrappedAgainAfterItHasMoved(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.run(f.Move(t.Context(), "g0", "a", "d"))
		f.deleteGroup("g0")
		f.foundAgain("g0", "a", "b", "c")

		settle()
		f.run(f.Move(t.Context(), "g0", "a", "d"))
		for _, id := range f.Running() {
			require.NoError(t, f.Process(id).Remove(t.Context(), "g0"))
		}
		_, err := f.Process("a").StartReplica(
			node.Options{Group: "g0", Peers: f.Peers("a"), Bootstrap: node.BootstrapIfEmpty})
		require.ErrorContains(t, err, "raftctl delete-group")
		f.deleteGroup("g0")
		f.foundAgain("g0", "a", "b", "c")
	})
}

// Host.Remove is also the cure for a damaged replica, so what is left may be the last copy.
func TestPlansOfferToFinishADeletionByRemove(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.Stop("c")
		for _, id := range []raft.PeerID{"a", "b"} {
			require.NoError(t, f.Process(id).Remove(t.Context(), "g0"))
		}
		f.Boot("c")
		time.Sleep(10 * time.Second)
		err := f.Run(t.Context(), f.must(f.Drain(t.Context(), "c")), nil)
		require.ErrorContains(t, err, "run raftctl delete-group g0")
		require.Equal(t, "c", f.holders("g0"))
		f.deleteGroup("g0")
		f.run(f.Drain(t.Context(), "c"))
		require.Empty(t, f.stored("c"))
	})
}

func TestGroupThatDoesNotRunIsDeleted(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		for range 25 { // so that only snapshots name the life
			f.write("g0")
		}
		settle()
		f.Stop("a", "b", "c")
		f.Open("a")
		f.Open("b")
		f.deleteGroup("g0")
		f.Boot("c")
		settle()
		f.requireGone("g0")
	})
}

func TestGroupThatNeverHadALeaderIsDeleted(t *testing.T) {
	slow.Test(t)
	withFleet(t, 0, func(t *testing.T, f *fleet) {
		_, err := f.Process("a").StartReplica(
			node.Options{Group: "g", Peers: f.Peers("a", "b", "c"), Bootstrap: node.BootstrapIfEmpty})
		require.NoError(t, err)
		settle()
		f.deleteGroup("g")
		f.requireGone("g")
		f.foundAgain("g", "a", "b", "c")
	})
}

func TestInvalidOrUnsafeDeletionsAreRefused(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		ctx := t.Context()
		errOf := func(_ placement.Plan, err error) error { return err }
		require.ErrorContains(t, errOf(f.DeleteGroup(ctx, "G0")), "no process that answers has the group")
		require.Error(t, errOf(f.DeleteGroup(ctx, "")))
		require.ErrorContains(t, errOf(f.Operator("a", "d").DeleteGroup(ctx, "g0")), "could go on")

		plan := f.must(f.DeleteGroup(ctx, "g0"))
		require.ErrorContains(t, f.Operator("a", "d").Run(ctx, plan, nil), "could go on")
		plan.Steps = plan.Steps[1:]
		require.ErrorContains(t, f.Run(ctx, plan, nil), "knows that the group is deleted")
		f.requireWhole()

		f.Found("g0", "d")
		settle()
		require.ErrorContains(t, errOf(f.DeleteGroup(ctx, "g0")), "of the same name")
	})
}

func TestEmptyReplicaOfADeletedGroupIsCleanedUp(t *testing.T) {
	slow.Test(t)
	for name, cleanUp := range map[string]func(*fleet){
		"rebalance":    func(f *fleet) { f.run(f.Rebalance(f.t.Context())) },
		"drain":        func(f *fleet) { f.run(f.Drain(f.t.Context(), "d")) },
		"delete-group": func(f *fleet) { f.deleteGroup("g0") },
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(t *testing.T, f *fleet) {
				_, err := f.Process("d").StartReplica(node.Options{Group: "g0"}) // as a move does
				require.NoError(t, err)
				settle()
				f.Kill("d")
				f.deleteGroup("g0")
				f.Boot("d")
				require.Equal(t, "d", f.holders("g0"))
				cleanUp(f)
				f.requireGone("g0")
			})
		})
	}
}

func TestEmptyReplicaOfANewGroupIsNoOrphan(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.deleteGroup("g0")
		f.foundAgain("g0", "a", "b", "c")
		f.Kill("c")
		f.Wipe("c")
		f.Net.Partition([]string{"c:1"})
		_, err := f.Open("c").StartReplica(node.Options{Group: "g0"})
		require.NoError(t, err)
		for _, step := range f.must(f.Rebalance(t.Context())).Steps {
			require.NotEqual(t, "purge", step.Kind)
		}
	})
}

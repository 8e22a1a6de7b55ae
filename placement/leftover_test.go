package placement_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	rig "github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Nobody tells such a replica that the members of its former group have been upgraded.
func TestLeftoverReplicaDoesNotBlockAnUpgrade(t *testing.T) {
	slow.Test(t)
	for name, down := range map[string]bool{"moved while it was down": true, "removed": false} {
		t.Run(name, func(t *testing.T) {
			withEmptyFleet(t, func(t *testing.T, f *fleet) {
				version := uint32(1)
				f.BeforeReplica = func(_ raft.PeerID, o *node.Options, _ *rig.State) error {
					o.Version = version
					return nil
				}
				f.boot("a", "b", "c", "d")
				f.found(2, "a", "b", "c")
				if down {
					f.Kill("c")
					settle()
					f.run(f.Move(t.Context(), "g0", "c", "d"))
					f.Boot("c")
				} else {
					_, err := f.Leader("g0").ChangePeers(t.Context(), node.Remove("c"))
					require.NoError(t, err)
				}
				settle()

				version++
				for _, id := range f.Running() {
					f.Stop(id)
					f.Boot(id)
					settle()
				}
				time.Sleep(20 * time.Second)
				require.Contains(t, f.stored("c"), raft.GroupID("g0"))
				require.Equal(t, version, f.Leader("g1").Status().Configuration.Version)
			})
		})
	}
}

// The first leader's life ID was never committed, and nobody tells it of the one that its successor has drawn.
func TestReplacedFirstLeaderIsALeftover(t *testing.T) {
	slow.Test(t)
	for name, cleanUp := range map[string]func(*testing.T, *fleet){
		"rebalance": func(t *testing.T, f *fleet) {
			f.run(f.Rebalance(t.Context()))
			f.requireWhole()
		},
		"delete": func(t *testing.T, f *fleet) {
			delete(f.written, "g0")
			f.run(f.DeleteGroup(t.Context(), "g0"))
			f.requireGone("g0")
		},
		"delete without its former peers": func(t *testing.T, f *fleet) {
			f.boot("e", "f")
			targets := []raft.PeerID{"e", "f"}
			for _, p := range f.Leader("g0").Status().Configuration.Voters {
				if p.ID != "d" {
					f.run(f.Move(t.Context(), "g0", p.ID, targets[0]))
					f.Kill(p.ID)
					settle()
					targets = targets[1:]
				}
			}
			life := f.Leader("g0").Status().Configuration.Life
			delete(f.written, "g0")
			plan, err := f.DeleteGroup(t.Context(), "g0")
			require.NoError(t, err)
			for _, s := range plan.Steps {
				require.Equal(t, life, s.Life, "%v", s)
			}
			f.run(plan, nil)
			f.requireGone("g0")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withEmptyFleet(t, func(t *testing.T, f *fleet) {
				f.boot("a", "b", "c", "d")
				first := f.loseFirstLeader("g0", "a", "b", "c")
				settle()
				f.write("g0")
				f.run(f.Move(t.Context(), "g0", first, "d"))
				time.Sleep(time.Minute) // the leader stops trying to tell the removed member
				f.Boot(first)
				settle()
				life := f.Member(first, "g0").Status().Configuration.Life
				require.NotContains(t, []uint64{0, f.Leader("g0").Status().Configuration.Life}, life)
				cleanUp(t, f)
			})
		})
	}
}

// loseFirstLeader founds a group, and kills its first leader when only that member has the life ID.
func (f *fleet) loseFirstLeader(g raft.GroupID, voters ...raft.PeerID) raft.PeerID {
	setLinks := func(l transport.Link) {
		for _, from := range f.Peers(voters...) {
			for _, to := range f.Peers(voters...) {
				f.Net.SetLink(from.Addr, to.Addr, l)
			}
		}
	}
	const delay = 20 * time.Millisecond
	setLinks(transport.Link{DelayMin: delay, DelayMax: delay})
	f.Found(g, voters...)
	for f.Leader(g) == nil {
		time.Sleep(time.Millisecond)
	}
	first := f.Leader(g).Status().ID
	setLinks(transport.Link{Cut: true})
	time.Sleep(2 * delay)
	f.Kill(first)
	setLinks(transport.Link{})
	return first
}

// The deletion would be done in name only, and end the group at some later rebalance.
func TestGroupIsNotDeletedThroughProcessesThatItHasLeft(t *testing.T) {
	slow.Test(t)
	for _, groups := range []int{1, 2} {
		t.Run(fmt.Sprint(groups), func(t *testing.T) {
			withFleet(t, groups, func(t *testing.T, f *fleet) {
				f.run(f.Move(t.Context(), "g0", "a", "d"))
				_, err := f.Operator("a").DeleteGroup(t.Context(), "g0")
				require.ErrorContains(t, err, "name the addresses of all")
				if groups > 1 { // the other one shows who is missing
					_, err = f.Operator("a", "e").DeleteGroup(t.Context(), "g0")
					require.ErrorContains(t, err, "may run on b")
				}
			})
		})
	}
}

// A program may found the name again as soon as its replicas are gone, before the run has ended.
func TestDeletionSparesANewGroupThatHasNoLeaderYet(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		delete(f.written, "g0")
		plan := f.must(f.DeleteGroup(t.Context(), "g0"))
		f.run(placement.Plan{Steps: plan.Steps[:1]}, nil)
		f.Found("g0", "a", "b", "c")
		f.run(plan, nil)
		require.Equal(t, "abc", f.holders("g0"))
		f.write("g0")
		f.requireWhole()
	})
}

func TestFailedDeletionSaysThatItIsFinal(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		delete(f.written, "g0")
		err := f.reaching("d").Run(t.Context(), f.must(f.DeleteGroup(t.Context(), "g0")), nil)
		require.ErrorContains(t, err, "d has stored the deletion, so any later run completes it")
		require.NoError(t, f.Apply("g0", "it still serves"))
		f.run(f.Rebalance(t.Context()))
		f.requireGone("g0")
	})
}

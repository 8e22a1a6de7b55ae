package placement_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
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

// refuseOn makes the programs of some processes refuse every replica.
func (f *fleet) refuseOn(ids ...raft.PeerID) {
	f.BeforeReplica = func(id raft.PeerID, _ *node.Options, _ *rig.State) error {
		if slices.Contains(ids, id) {
			return errors.New("no room for it")
		}
		return nil
	}
}

// holdUpOn makes the new state machines of a process wait before each command and restore.
func (f *fleet) holdUpOn(slow raft.PeerID, wait func()) {
	f.BeforeReplica = func(id raft.PeerID, _ *node.Options, s *rig.State) error {
		if id == slow {
			s.Before = wait
		}
		return nil
	}
}

func TestZoneIsLostAndReplaced(t *testing.T) {
	slow.Test(t)
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.Zone = func(id raft.PeerID) string { return string(id[:1]) }
		f.boot("a1", "a2", "b1", "b2", "c1", "c2")
		f.found(2, "a1", "b1", "c1")
		f.found(2, "a2", "b2", "c2")
		f.Kill("c1", "c2")
		settle()
		settle()
		f.run(f.Drain(t.Context(), "c1"))
		f.run(f.Drain(t.Context(), "c2"))
		f.boot("c3", "c4")
		settle()
		f.run(f.Rebalance(t.Context()))
		f.requireWhole()
		for g := range f.written {
			require.Regexp(t, "^a.b.c.$", f.holders(g))
		}
		for _, id := range f.Running() {
			require.Len(t, f.stored(id), 2)
		}
	})
}

func TestRebalanceStoresANewAddress(t *testing.T) {
	slow.Test(t)
	for name, diskIsLost := range map[string]bool{"with its data": false, "empty": true} {
		t.Run(name, func(t *testing.T) {
			withEmptyFleet(t, func(t *testing.T, f *fleet) {
				f.boot("a", "b", "c")
				f.found(2, "a", "b", "c")
				f.Stop("c")
				if diskIsLost {
					f.Wipe("c")
				}
				f.Addrs["c"] = "10.0.0.9:1"
				f.Boot("c")
				settle()
				settle()
				require.Regexp(t, "which a rebalance (stores|starts) first",
					f.must(f.Drain(t.Context(), "a")).Skipped[0].Reason)
				f.run(f.Rebalance(t.Context()))
				f.requireWhole()
			})
		})
	}
}

func TestTwoOfFiveProcessesSwapTheirAddresses(t *testing.T) {
	slow.Test(t)
	withFleet(t, 0, func(t *testing.T, f *fleet) {
		f.found(1, f.Running()...)
		f.Stop("d", "e")
		f.Addrs["d"], f.Addrs["e"] = "e:1", "d:1"
		f.Boot("d", "e")
		settle()
		settle()
		f.run(f.Rebalance(t.Context()))
		f.Stop("a", "b")
		f.write("g0")
	})
}

func TestRebalanceFindsAMajorityThatHasMoved(t *testing.T) {
	slow.Test(t)
	for name, addrs := range map[string]map[raft.PeerID]string{
		"two":     {"b": "10.0.0.2:1", "c": "10.0.0.3:1"},
		"all":     {"a": "10.0.0.1:1", "b": "10.0.0.2:1", "c": "10.0.0.3:1"},
		"rotated": {"a": "b:1", "b": "c:1", "c": "a:1"},
	} {
		for _, givenPeers := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", givenPeers), func(t *testing.T) {
				withEmptyFleet(t, func(t *testing.T, f *fleet) {
					f.boot("a", "b", "c")
					f.found(2, "a", "b", "c")
					f.Stop("a", "b", "c")
					f.Addrs = addrs
					f.BeforeReplica = func(_ raft.PeerID, o *node.Options, _ *rig.State) error {
						if givenPeers {
							o.Peers = f.Peers("a", "b", "c")
						}
						return nil
					}
					f.boot("a", "b", "c")
					settle()
					settle()
					if givenPeers {
						require.Equal(t, "moved", f.Leader("g0").Health().Warnings[0].Kind)
					}
					f.run(f.Rebalance(t.Context()))
					require.Empty(t, f.Leader("g0").Health().Warnings)

					f.Stop("a", "b", "c")
					f.BeforeReplica = nil
					f.boot("a", "b", "c")
					f.requireWhole()
				})
			})
		}
	}
}

// The others can't tell the old address of c from one at which the original of a copy runs.
func TestRebalanceConfirmsAHostThatWasDownWhileTheOthersMoved(t *testing.T) {
	slow.Test(t)
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.boot("a", "b", "c")
		f.found(2, "a", "b", "c")
		f.Stop("a", "b", "c")
		f.Addrs = map[raft.PeerID]string{"a": "new-a:1", "b": "new-b:1"}
		f.BeforeReplica = func(_ raft.PeerID, o *node.Options, _ *rig.State) error {
			o.Peers = f.Peers("a", "b")
			return nil
		}
		f.boot("a", "b")
		f.write("g0")
		f.write("g1")
		f.BeforeReplica = nil
		f.boot("c")
		settle()
		settle()
		require.Contains(t, fmt.Sprint(f.Leader("g0").Health().Problems), "may be a copy")

		f.run(f.Rebalance(t.Context()))

		f.requireWhole()
	})
}

// leaveLearner leaves d as the learner of an unfinished move.
func (f *fleet) leaveLearner() raft.Peer {
	d := f.Peers("d")[0]
	d.Priority = 999_999_999
	_, err := f.Process("d").StartReplica(node.Options{Group: "g0", Bootstrap: node.BootstrapNever})
	require.NoError(f.t, err)
	_, err = f.Leader("g0").ChangePeers(f.t.Context(), node.AddLearner(d))
	require.NoError(f.t, err)
	settle()
	return d
}

func TestIncomingPriorityDoesNotBecomeAVoterPriority(t *testing.T) {
	slow.Test(t)
	change := func(f *fleet, c node.Change) {
		_, err := f.Leader("g0").ChangePeers(f.t.Context(), c)
		require.NoError(f.t, err)
	}
	for name, giveVote := range map[string]func(*fleet, raft.Peer){
		"promoted": func(f *fleet, d raft.Peer) { change(f, node.Promote(d.ID)) },
		"added":    func(f *fleet, d raft.Peer) { change(f, node.Add(d)) },
		"recovered": func(f *fleet, d raft.Peer) {
			f.Kill("a", "b", "c")
			settle()
			require.NoError(f.t, f.Member("d", "g0").ResetPeers(f.t.Context(), []raft.Peer{d}))
		},
		"by an earlier release": func(f *fleet, d raft.Peer) {
			change(f, node.Promote(d.ID))
			change(f, node.SetPriority(d.ID, d.Priority))
			settle()
			f.run(f.Rebalance(f.t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(t *testing.T, f *fleet) {
				giveVote(f, f.leaveLearner())
				settle()
				for _, v := range f.Leader("g0").Status().Configuration.Voters {
					require.Zero(t, v.Priority, v.ID)
				}
			})
		})
	}
}

func TestGroupLostAfterItsMoveCanBeBootstrappedAgain(t *testing.T) {
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		f.found(1, "a")
		f.run(f.Move(t.Context(), "g0", "a", "b"))
		f.Kill("b")
		f.Cluster = f.Operator()
		_, err := f.DeleteGroup(t.Context(), "g0")
		require.ErrorContains(t, err, "start a new, empty one")

		f.boot("c")
		f.deleteGroup("g0")
		f.Found("g0", "a")
		f.write("g0")
	})
}

func TestMoveWithoutProgressEnds(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		hang := make(chan struct{})
		defer close(hang)
		f.holdUpOn("d", func() { <-hang })
		began := time.Now()
		err := f.Run(t.Context(), f.must(f.Move(t.Context(), "g0", "a", "d")), nil)
		require.ErrorContains(t, err, "no progress for 30s")
		require.ErrorContains(t, err, "d: has applied nothing")
		require.Less(t, time.Since(began), 2*time.Minute)
		require.Empty(t, f.Leader("g0").Status().Configuration.Learners)
	})
}

func TestSlowMoveGoesOnWhileItMakesProgress(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		for range 8 {
			f.write("g0")
		}
		f.holdUpOn("d", func() { time.Sleep(2 * time.Second) })
		f.Patience = 6 * time.Second
		f.run(f.Move(t.Context(), "g0", "a", "d"))
		require.Equal(t, "bcd", f.holders("g0"))
	})
}

// enlarge gives each group a snapshot of that size, and no log to catch up from.
func (f *fleet) enlarge(size int) {
	for g := range f.written {
		for piece := range slices.Chunk(bytes.Repeat([]byte("x"), size), 512<<10) {
			require.NoError(f.t, f.Apply(g, string(piece)))
		}
		for range 3 {
			f.write(g)
		}
		settle()
		for _, id := range f.Holders(g) {
			_, err := f.Member(id, g).Snapshot(f.t.Context())
			require.NoError(f.t, err)
		}
	}
	settle()
}

func TestRestoreIsProgressWhileItReads(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		f.enlarge(64 << 10)
		f.holdUpOn("d", func() { time.Sleep(2 * time.Second) })
		f.Patience = 6 * time.Second
		began := time.Now()
		f.run(f.Move(t.Context(), "g0", "a", "d"))
		require.Greater(t, time.Since(began), 2*f.Patience)
	})
}

func TestLongCopyWaitsForItsTurnWhileOthersAdvance(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("copies large snapshots: set JRAFT_LONG=1")
	}
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.boot("a", "b", "c")
		f.found(4, "a", "b", "c")
		f.enlarge(4 << 20)
		f.BeforeHost = func(o *node.HostOptions) { o.SnapshotBytesPerSecond = 1 << 20 }
		f.boot("d")
		f.Patience = 6 * time.Second
		var commands sync.WaitGroup // none of them knows of the others' copies
		for g := range f.written {
			plan := f.must(f.Move(t.Context(), g, "a", "d"))
			commands.Go(func() { assert.NoError(t, f.Run(t.Context(), plan, nil)) })
		}
		commands.Wait()
	})
}

func TestDrainWaitsOnlyOnceForATargetThatHangs(t *testing.T) {
	slow.Test(t)
	withFleet(t, 4, func(t *testing.T, f *fleet) {
		hang := make(chan struct{})
		defer close(hang)
		f.holdUpOn("d", func() { <-hang })
		f.Parallel, f.Patience = 1, 5*time.Second
		f.run(f.Drain(t.Context(), "a"))
		require.Len(t, f.stored("e"), 4)
		require.Len(t, f.stored("d"), 1, "its deletion waits for the state machine")
	})
}

func TestPlanRespectsMaxGroups(t *testing.T) {
	slow.Test(t)
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.BeforeHost = func(o *node.HostOptions) {
			if o.ID == "small" {
				o.MaxGroups = 1
			}
		}
		f.boot("a", "b", "c", "large", "small")
		f.found(2, "b", "c", "large")
		f.found(2, "a", "b", "c")
		plan := f.must(f.Drain(t.Context(), "a"))
		require.Equal(t, 1, plan.Loads[4].ReplicasAfter)
		f.run(plan, nil)
		f.requireWhole()
	})
}

func TestProcessThatRefusesIsSkipped(t *testing.T) {
	slow.Test(t)
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.refuseOn("d")
		var moved []raft.PeerID
		plan := f.must(f.Drain(t.Context(), "a"))
		before := slices.Clone(plan.Steps)
		require.NoError(t, f.Run(t.Context(), plan, func(p placement.Progress) {
			if p.Phase == "" && p.Step.Kind == "move" {
				moved = append(moved, p.Step.To)
			}
		}))
		require.Equal(t, []raft.PeerID{"e", "e"}, moved)
		require.Equal(t, before, plan.Steps, "the plan is the caller's")
		f.requireWhole()

		f.boot("x")
		f.run(f.Replicate(t.Context(), 4))
		require.Equal(t, "bcex", f.holders("g0"))
		settle()
		err := f.Run(t.Context(), f.must(f.Replicate(t.Context(), 5)), nil)
		require.ErrorContains(t, err, "0 of 2 steps are done (failed: 2, not begun: 0)")
		require.ErrorContains(t, err, "no room for it")
	})
}

// Two operators run the same plan, and its target dies. One gives up and removes the learner, which the other adds again at once.
func TestFailedMoveRemovesItsLearnerOnlyOnce(t *testing.T) {
	slow.Test(t)
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		plan := f.must(f.Move(t.Context(), "g0", "a", "d"))
		d := f.Peers("d")[0]
		d.Priority = 999_999_999
		removals := 0
		first := f.through(func(r *http.Request) (*http.Response, error) {
			if strings.HasSuffix(r.URL.Path, "/placement/start") {
				return nil, errors.New("d is dead")
			}
			response, err := f.RoundTrip(r)
			if r.URL.Query().Get("remove") == "d" {
				removals++
				if removals < 10 {
					_, err := f.Leader("g0").ChangePeers(t.Context(), node.AddLearner(d))
					assert.NoError(t, err)
				}
			}
			return response, err
		})
		require.ErrorContains(t, first.Run(t.Context(), plan, nil), "d is dead")
		require.Equal(t, 1, removals)

		f.run(plan, nil)
		require.Equal(t, "bcd", f.holders("g0"))
		f.requireWhole()
	})
}

package cluster

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func (w *ward) awaitObstacle(text string) {
	w.t.Helper()
	w.eventually("the obstacle is: "+text,
		func() bool { return strings.Contains(w.status().Obstacle, text) })
}

func TestAFailedReplicaIsRebuilt(t *testing.T) {
	slow.Test(t)
	for _, processes := range []int{3, 4} {
		bubble.Run(t, fmt.Sprint(processes), func(t *testing.T) {
			var f faults
			w := newWard(t, processes, 1, f.adjust)
			w.write()
			victim := w.holders(w.replica("g0").Status().Group)[0]
			f.fail(w, "g0", victim)
			w.awaitUnready(victim)
			w.requireStill(deadAfter / 2)
			w.awaitUnready()
			w.awaitOrder(w.ids()...)
			w.kill(w.others(victim, w.leader().hostOpts.ID)[0])
			w.write()
		})
	}
}

func TestAGroupThatFailsEverywhereIsLeftAlone(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f faults
		w := newWard(t, 4, 1, f.adjust)
		f.fail(w, "g0", w.ids()...)
		w.requireStill(3 * deadAfter)
		w.awaitObstacle("voters have failed, and so is left alone")
		h, err := w.up["n1"].Health(w.minute())
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(h.Warnings), "obstacle: g0: it has no leader, because")
	})
}

func TestAProcessInACrashLoopIsReplaced(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 2)
		w.kill("n3")
		w.start("n6")
		for range 4 {
			time.Sleep(deadAfter / 2)
			w.start("n3")
			time.Sleep(2 * time.Second)
			w.kill("n3")
		}
		require.Len(t, slices.Collect(w.up["n6"].host.Stored()), 2)
		w.awaitOrder(w.ids()...)
	})
}

func TestASuccessorMayHaveTheAddressOfADeadProcess(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 2)
		w.write()
		w.kill("n3")
		w.adjust = append(w.adjust,
			func(h *node.HostOptions, _ *Options) { h.Transport = w.net.Transport(rigAddr("n3")) })
		w.start("n6")
		w.awaitUnready()
		w.kill("n1")
		w.write()
	})
}

func TestTheOtherSideOfARecoveryWaitsForAnOperator(t *testing.T) {
	slow.Test(t)
	for _, returning := range []int{1, 2} {
		bubble.Run(t, fmt.Sprint(returning), func(t *testing.T) {
			w := newWard(t, 3, 0)
			for _, id := range []raft.PeerID{"n4", "n5", "n6"} {
				w.start(id)
			}
			require.NoError(t, w.up["n1"].Create(w.minute(), "g0"))
			w.groups++
			w.awaitOrder(w.ids()...)
			g := w.up["n1"].dir.group("g0").ID
			holders := w.holders(g)
			survivor, _ := w.up[holders[0]].host.Group(g)
			for _, id := range holders[1:] { // these replicas are taken for lost
				n, _ := w.up[id].host.Group(g)
				require.NoError(t, n.Stop(w.minute()))
			}
			time.Sleep(deadAfter / 2)
			self := raft.Peer{ID: holders[0], Addr: rigAddr(holders[0])}
			require.NoError(t, survivor.ResetPeers(w.minute(), []raft.Peer{self}))
			w.eventually("it has three voters again",
				func() bool { return len(survivor.Status().Configuration.Voters) == 3 })
			for _, id := range holders[1:][:returning] {
				w.stop(id)
				w.start(id)
			}
			time.Sleep(2 * deadAfter)
			require.Subset(t, w.holders(g), holders)
			w.awaitObstacle("side")

			for _, id := range holders[1:] { // as the obstacle says
				w.awaitUnready()
				w.stop(id)
				w.wipe(id)
				w.start(id)
			}
			w.awaitOrder(w.ids()...)
		})
	}
}

// A process restarts at the address of a dead one, as pods do.
func TestAnAddressIsStoredOnceItsDeadOwnerIsReplaced(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 1)
		w.start("n6")
		w.eventually("n6 has joined", func() bool { return len(w.state("n1").Processes()) == 4 })
		w.kill("n3")
		w.stop("n2")
		w.adjust = append(w.adjust,
			func(h *node.HostOptions, _ *Options) { h.Transport = w.net.Transport(rigAddr("n3")) })
		w.start("n2")
		w.awaitOrder(w.ids()...)
		conf := w.replica("g0").Status().Configuration
		moved, _ := conf.Peer("n2")
		require.Equal(t, rigAddr("n3"), moved.Addr)
	})
}

// Processes restart at each other's addresses, n3 stays dead, and n6 has to take its place.
func TestADeadProcessIsReplacedAfterAddressesHaveShifted(t *testing.T) {
	slow.Test(t)
	// Each map gives a process the former address of another one.
	for name, shifts := range map[string]map[raft.PeerID]raft.PeerID{
		"two voters":                      {"n1": "n3", "n2": "n1"},
		"two voters, one to a free place": {"n1": "n3", "n2": "n9"},
		"a voter and the new process":     {"n1": "n3", "n6": "n1"},
		"all":                             {"n1": "n3", "n2": "n1", "n6": "n2"},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			w := newWard(t, 3, 2)
			w.write()
			w.kill("n1", "n2", "n3")
			addr := func(id raft.PeerID) string { return rigAddr(cmp.Or(shifts[id], id)) }
			w.adjust = append(w.adjust,
				func(h *node.HostOptions, _ *Options) { h.Transport = w.net.Transport(addr(h.ID)) })
			for _, id := range []raft.PeerID{"n1", "n2", "n6"} {
				w.start(id)
			}
			w.awaitOrder(w.ids()...)
			w.eventually("the group has stored the new addresses", func() bool {
				return !slices.ContainsFunc(w.replica("g0").Status().Configuration.Members(),
					func(p raft.Peer) bool { return p.Addr != addr(p.ID) })
			})
			w.write()
		})
	}
}

type slowRestore struct{ fsm.StateMachine }

func (m slowRestore) Unwrap() fsm.StateMachine { return m.StateMachine }

func (m slowRestore) Restore(r fsm.SnapshotReader) error {
	time.Sleep(45 * time.Second) // more than a step waits for progress
	return m.StateMachine.Restore(r)
}

func TestANewReplicaMayRestoreForAnyTime(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 1, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(_ string, o *node.Options) {
				o.StateMachine = slowRestore{o.StateMachine}
				o.Snapshot = node.SnapshotPolicy{Entries: 2, TrailingEntries: 1}
			}
		})
		for range 8 {
			w.write()
		}
		begun := time.Now()
		w.kill("n3")
		w.start("n6")
		w.awaitOrder(w.ids()...)
		require.Greater(t, time.Since(begun), 45*time.Second, "it has needed the snapshot")
		w.write()
	})
}

func TestAClusterShrinksAndGrowsAgainWithTheSameIDs(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 5, 2)
		w.write()
		d := w.deskAt("n1")
		d.send(http.StatusOK, "POST /cluster/drain?id=n4&retire=true")
		d.send(http.StatusOK, "POST /cluster/drain?id=n5&retire=true")
		w.awaitOrder("n1", "n2", "n3")
		w.stop("n4", "n5")
		w.start("n4")
		w.eventually("n5 is forgotten", func() bool { return len(w.state("n1").Processes()) == 4 })
		require.Contains(t, findingKinds(w.verdictAt("n1").Warnings), "n4:retired")
		require.Contains(t, d.send(http.StatusConflict, "POST /cluster/undrain?id=n4"), "empty directory")

		w.stop("n4")
		for _, id := range []raft.PeerID{"n4", "n5"} {
			w.wipe(id)
			w.start(id)
		}
		w.awaitOrder(w.ids()...)
		require.False(t, w.up["n4"].host.Status().Drained)
		require.Empty(t, w.verdictAt("n1").Warnings)
		w.write()
	})
}

func TestARetiredProcessWithAnEmptyDiskIsRefilled(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 2)
		w.write()
		w.kill("n3")
		w.setState("n3", notice.Retired)
		w.wipe("n3")
		w.start("n3")
		w.awaitUnready()
		w.kill("n1")
		w.write()
	})
}

func TestLeadersStayOffAProcessUntilItIsUndrained(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 3)
		leads := func(id raft.PeerID) bool {
			return slices.ContainsFunc(slices.Collect(w.up[id].host.Groups()),
				func(n *node.Node) bool { return n.Status().Role == node.Leader })
		}
		d := w.deskAt("n1")
		d.send(http.StatusBadRequest, "POST /cluster/drain?id=n3&leaders=true&retire=true")
		d.send(http.StatusOK, "POST /cluster/drain?id=n3&leaders=true")
		w.eventually("n3 leads no group", func() bool { return !leads("n3") })
		w.stop("n3")
		w.start("n3")
		time.Sleep(2 * deadAfter)
		require.False(t, leads("n3"))
		require.Len(t, slices.Collect(w.up["n3"].host.Stored()), 3)

		d.send(http.StatusOK, "POST /cluster/undrain?id=n3")
		w.awaitOrder(w.ids()...)
	})
}

func TestAProcessThatRestartsQuicklyIsNamedAndReplaced(t *testing.T) {
	slow.Test(t)
	for _, down := range []time.Duration{0, 3 * time.Second} {
		bubble.Run(t, down.String(), func(t *testing.T) {
			w := newWard(t, 3, 4)
			w.write()
			w.start("n4")
			w.start("n5")
			for range 8 {
				w.kill("n3")
				time.Sleep(down)
				w.start("n3")
				time.Sleep(deadAfter / 2)
			}
			v := w.verdictAt("n1")
			require.Contains(t, findingKinds(slices.Concat(v.Problems, v.Warnings)), "n3:crashing")
			require.Zero(t, w.votes("n3"))
			require.Empty(t, w.status().Waiting)
			for _, id := range w.others("n3") {
				require.Equal(t, 3, w.votes(id), id)
			}
			w.awaitOrder(w.ids()...)
			w.write()
		})
	}
}

func TestAStuckDrainMovesTheLeaders(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 6)
		w.setState("n3", notice.Drained)
		w.awaitObstacle("Add a process")
		for n := range w.up["n3"].host.Groups() {
			require.NotEqual(t, node.Leader, n.Status().Role)
		}
		require.Equal(t, 6, w.votes("n3"))
	})
}

func TestADrainMovesTheLeadersWhileAVoterIsDead(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		w := newWard(t, 3, 3, slowBeats)
		w.kill("n2")
		time.Sleep(2 * deadAfter)
		w.transfer("g0", "n3")
		w.setState("n3", notice.Drained)
		leads := func(n *node.Node) bool { return n.Status().Role == node.Leader }
		w.eventually("n3 leads no group", func() bool {
			return !slices.ContainsFunc(slices.Collect(w.up["n3"].host.Groups()), leads)
		})
		w.write()
	})
}

func TestAProcessThatRestartsSlowlyIsNamedAndKept(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		w := newWard(t, 3, 1, slowBeats)
		w.start("n4")
		for range 7 {
			w.kill("n3")
			w.start("n3")
			time.Sleep(2 * deadAfter)
		}
		require.Contains(t, findingKinds(w.verdictAt("n1").Warnings), "n3:restarts")
		require.Equal(t, 1, w.votes("n3"))
	})
}

// transfer makes a process the leader of a group.
func (w *ward) transfer(name string, to raft.PeerID) {
	w.t.Helper()
	w.eventually(string(to)+" leads "+name, func() bool {
		return slices.ContainsFunc(w.ids(), func(id raft.PeerID) bool {
			n, runs := w.up[id].host.Group(w.up[id].dir.group(name).ID)
			if !runs {
				return false
			}
			_, err := n.TransferLeadership(w.minute(), to)
			return err == nil
		})
	})
}

// A new leader needs more than an election timeout to report that a voter is down, so the first round finds no work.
func TestRepairSurveysAgainAfterAnElection(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		w := newWard(t, 3, 1, slowBeats)
		w.start("n4")
		require.NoError(t, operated{w.leader()}.Pause(w.minute(), true))
		w.transfer("g0", "n2")
		w.kill("n1")
		time.Sleep(3 * deadAfter)

		w.transfer("g0", "n3")
		require.NoError(t, operated{w.leader()}.Pause(w.minute(), false))
		w.eventually("n1 is replaced", func() bool { return w.votes("n1") == 0 })
	})
}

func TestACrashingProcessGetsNoNewGroup(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		w := newWard(t, 4, 1, slowBeats)
		victim := w.leader().hostOpts.ID
		w.eventually("the crashing process is replaced", func() bool {
			w.kill(victim)
			w.start(victim)
			time.Sleep(deadAfter / 2)
			return slices.Contains(w.status().Crashing, victim) && w.votes(victim) == 0
		})
		require.NoError(t, w.leader().Create(w.minute(), "new"))
		require.Zero(t, w.votes(victim))
	})
}

func TestAClusterServesAfterAllProcessesAreDrainedAndRestarted(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		w := newWard(t, 3, 3, slowBeats)
		all := w.ids()
		for _, id := range all {
			w.setState(id, notice.Drained)
		}
		w.kill(all...)
		for _, id := range all {
			w.start(id)
		}
		w.awaitObstacle("Add a process")
		w.requireStill(deadAfter)
		w.write()

		for _, id := range all {
			w.setState(id, notice.Active)
		}
		w.awaitOrder(all...)
	})
}

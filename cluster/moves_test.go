package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster/internal/repair"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const deadAfter = 10 * time.Second

// ward is a rig whose groups are to be repaired.
type ward struct {
	*rig
	groups int
	writes int // to each group
}

func newWard(
	t *testing.T, processes, groups int, adjust ...func(*node.HostOptions, *Options),
) *ward {
	adjust = append(adjust, func(_ *node.HostOptions, o *Options) { o.DeadAfter = deadAfter })
	w := &ward{groups: groups, rig: newRig(t, processes, adjust...)}
	const creators = 250
	var running sync.WaitGroup
	errs := make([]error, groups)
	c, ctx := w.up["n1"], w.within(10*time.Minute)
	for first := range creators {
		running.Go(func() {
			for i := first; i < groups; i += creators {
				errs[i] = c.Create(ctx, fmt.Sprint("g", i))
			}
		})
	}
	running.Wait()
	require.NoError(t, errors.Join(errs...))
	w.awaitOrder(w.ids()...)
	return w
}

func (w *ward) status() repair.Status { return w.leader().repairLoop.Status() }

func (w *ward) command(cmd directory.Command) {
	w.t.Helper()
	require.NoError(w.t, w.leader().propose(w.within(time.Minute), cmd))
}

func (w *ward) setState(id raft.PeerID, state notice.State) {
	w.command(directory.Command{SetState: &directory.SetState{ID: id, State: state}})
}

func (w *ward) others(ids ...raft.PeerID) []raft.PeerID {
	return slices.DeleteFunc(w.ids(), func(id raft.PeerID) bool { return slices.Contains(ids, id) })
}

// layout returns who stores which group.
func (w *ward) layout() map[raft.GroupID][]raft.PeerID {
	holders := map[raft.GroupID][]raft.PeerID{}
	for _, id := range w.ids() {
		for g := range w.up[id].host.Stored() {
			holders[g] = append(holders[g], id)
		}
	}
	return holders
}

// disorder says what is wrong, unless each group has three voters in as many zones as there are,
// evenly spread over these processes, and the directory says so, and nothing else is stored.
func (w *ward) disorder(on []raft.PeerID) string {
	s, layout := w.state(w.leader().hostOpts.ID), w.layout()
	if len(layout) != w.groups || s.Len() != w.groups {
		return fmt.Sprintf("%d groups are stored, and %d recorded", len(layout), s.Len())
	}
	zones := func(ids []raft.PeerID) int {
		seen := map[string]bool{}
		for _, id := range ids {
			seen[w.up[id].opts.Zone] = true
		}
		return len(seen)
	}
	replicas, leaders := map[raft.PeerID]int{}, map[raft.PeerID]int{}
	for g, holders := range layout {
		record, _ := s.GroupByID(g)
		if len(holders) != 3 || zones(holders) != zones(on) ||
			!slices.Equal(holders, slices.Sorted(slices.Values(record.Replicas))) {
			return fmt.Sprintf("%s is on %v, and recorded on %v", g, holders, record.Replicas)
		}
		for _, id := range holders {
			n, runs := w.up[id].host.Group(g)
			if !runs || !slices.Contains(on, id) {
				return fmt.Sprintf("%s is stored on %s", g, id)
			}
			status := n.Status()
			conf := &status.Configuration
			if len(conf.Members()) != 3 || !conf.IsVoter(id) || status.Leader.ID == "" ||
				slices.ContainsFunc(holders, func(p raft.PeerID) bool { return !conf.IsVoter(p) }) {
				return fmt.Sprintf("%s has the status %v", id, status)
			}
			replicas[id]++
			if status.Role == node.Leader {
				leaders[id]++
			}
		}
	}
	for _, a := range on {
		for _, b := range on {
			if leaders[a] > leaders[b]+1 ||
				(replicas[a] > replicas[b]+1 && w.up[a].opts.Zone == w.up[b].opts.Zone) {
				return fmt.Sprintf("the replicas are %v, and the leaders %v", replicas, leaders)
			}
		}
	}
	if status := w.status(); !status.Active || status.Waiting+status.Obstacle != "" ||
		status.Pending > 0 || len(status.Silent) > 0 {
		return "the mender is not at rest"
	}
	return ""
}

func (w *ward) awaitOrder(on ...raft.PeerID) {
	w.t.Helper()
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(time.Second) {
		wrong := w.disorder(on)
		if wrong == "" {
			return
		}
		require.True(w.t, time.Now().Before(end), "%s; the mender: %+v", wrong, w.status())
	}
}

// write adds 1 in each group, and checks that it has all earlier writes.
func (w *ward) write() {
	w.t.Helper()
	w.writes++
	for i := range w.groups {
		sum, err := tallyAdd.Do(w.within(time.Minute), w.leader().Group(fmt.Sprint("g", i)), 1)
		require.NoError(w.t, err)
		require.Equal(w.t, w.writes, sum)
	}
}

// requireStill checks that no replica moves for a while.
func (w *ward) requireStill(d time.Duration) {
	w.t.Helper()
	layout, done := w.layout(), w.status().Done
	time.Sleep(d)
	require.Equal(w.t, layout, w.layout())
	require.Equal(w.t, done, w.status().Done)
}

// slowDown gives all links a delay, so that a move takes time.
func (w *ward) slowDown(more ...raft.PeerID) {
	const d = 2 * time.Millisecond
	for _, a := range append(w.ids(), more...) {
		for _, b := range append(w.ids(), more...) {
			w.net.SetLink(rigAddr(a), rigAddr(b), transport.Link{DelayMin: d, DelayMax: d})
		}
	}
}

// awaitMove returns a move that has reached a phase.
func (w *ward) awaitMove(phase string) repair.Move {
	w.t.Helper()
	m := w.leader().repairLoop
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		for _, move := range m.Status().Moves {
			if move.Kind == "move" && strings.HasPrefix(move.Phase, phase) {
				return move
			}
		}
	}
	w.t.Fatalf("no move has reached the phase %q: %+v", phase, m.Status())
	return repair.Move{}
}

func TestDeadProcessIsReplacedAndForgotten(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 5, 6)
		w.write()
		w.kill("n3") // the only one of its zone
		w.requireStill(deadAfter - time.Second)
		w.awaitOrder(w.ids()...)
		require.Len(t, w.state("n1").Processes(), 4)

		w.start("n3") // with replicas that are no members any more
		w.awaitOrder(w.ids()...)
		require.Len(t, slices.Collect(w.up["n3"].host.Stored()), 6)

		w.kill("n4")
		w.wipe("n4")
		w.start("n4")
		w.awaitOrder(w.ids()...)
		w.requireStill(3 * deadAfter)
		w.write()
	})
}

func TestDrainedProcessStaysEmpty(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 4, 4)
		w.setState("n4", notice.Drained)
		w.awaitOrder("n1", "n2", "n3")

		w.stop("n4")
		w.eventually("n4 is forgotten", func() bool { return len(w.state("n1").Processes()) == 3 })
		w.start("n4")
		w.eventually("n4 is back", func() bool { return len(w.state("n1").Processes()) == 4 })
		w.requireStill(2 * deadAfter)

		w.setState("n4", notice.Active)
		w.awaitOrder(w.ids()...)
		require.False(t, w.up["n4"].host.Status().Drained)
	})
}

func TestAllProcessesCanBeReplaced(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 2)
		w.write()
		old := w.ids()
		for i, id := range []raft.PeerID{"n4", "n5", "n6"} {
			w.start(id)
			w.setState(old[i], notice.Retired)
		}
		w.awaitOrder(w.others(old...)...)
		w.eventually("the directory has other voters", func() bool {
			conf := w.up["n4"].pilot.Node().Status().Configuration
			return !slices.ContainsFunc(old, conf.IsVoter)
		})
		require.True(t, w.up["n1"].host.Status().Retired)
		w.kill(old...)
		w.awaitOrder(w.ids()...)
		w.write()
	})
}

func TestPauseLetsMovesEndAndBeginsNone(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 16)
		const d = 400 * time.Millisecond // so that a move outlasts a look
		for _, id := range w.ids() {
			w.net.SetLink(rigAddr(id), "n4:1", transport.Link{DelayMin: d, DelayMax: d})
		}
		w.start("n4")
		w.awaitMove("adding")
		w.command(directory.Command{Pause: new(true)})
		w.eventually("the moves have ended", func() bool {
			s := w.status()
			require.LessOrEqual(t, len(s.Moves), 4)
			return s.Paused && s.Pending == 0
		})
		w.requireStill(2 * deadAfter)
		require.Len(t, slices.Collect(w.up["n4"].host.Stored()), 4, "of the 8 that are its share")
		for g, holders := range w.layout() {
			require.Len(t, holders, 3, g)
		}
		require.Zero(t, w.status().Failed)

		w.command(directory.Command{Pause: new(false)})
		w.awaitOrder(w.ids()...)
	})
}

func TestWaitsWhileAZoneIsSilent(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 6, 4)
		zone := []raft.PeerID{"n3", "n6"}
		if slices.Contains(zone, w.leader().hostOpts.ID) {
			zone = []raft.PeerID{"n2", "n5"}
		}
		w.kill(zone...)
		w.requireStill(4 * deadAfter)
		require.True(t, w.status().Partitioned)
		require.Contains(t, w.status().Waiting, "2 of 6 processes are silent")

		for _, id := range zone {
			w.setState(id, notice.Drained)
		}
		rest := w.ids()
		w.awaitOrder(rest...)

		w.start(zone[0]) // it was forgotten, and has never heard of its drain
		w.eventually("it knows", func() bool { return w.up[zone[0]].host.Status().Drained })
		w.awaitOrder(rest...)
	})
}

func TestProcessUnreachableOnlyFromTheLeaderKeepsItsReplicas(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 6, 6)
		leader, victim := w.leader().hostOpts.ID, raft.PeerID("")
		for _, id := range w.others(leader) { // one that shares no group with the leader
			if w.up[id].opts.Zone == w.up[leader].opts.Zone {
				victim = id
			}
		}
		w.net.SetLink(rigAddr(leader), rigAddr(victim), transport.Link{Cut: true})
		layout := w.layout()
		time.Sleep(4 * deadAfter)
		require.Empty(t, w.status().Silent)
		require.Equal(t, layout, w.layout())
	})
}

func onlyLong(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("takes long; set JRAFT_LONG=1")
	}
}

var movePhases = []string{"adding a learner", "changing the members", "deleting the data"}

func TestLongMoveOutlivesTheLeaderOfTheDirectory(t *testing.T) {
	onlyLong(t)
	for _, phase := range movePhases {
		for _, delay := range []time.Duration{0, 6 * time.Millisecond} {
			bubble.Run(t, fmt.Sprint(phase, " ", delay), func(t *testing.T) {
				w := newWard(t, 6, 6)
				w.slowDown("n7")
				w.start("n7")
				w.awaitMove(phase)
				time.Sleep(delay)
				w.kill(w.leader().hostOpts.ID)
				w.awaitOrder(w.ids()...)
			})
		}
	}
}

func TestLongMoveDoesNotResurrectADeletedGroup(t *testing.T) {
	onlyLong(t)
	for _, phase := range movePhases {
		for _, delay := range []time.Duration{0, 6 * time.Millisecond} {
			bubble.Run(t, fmt.Sprint(phase, " ", delay), func(t *testing.T) {
				w := newWard(t, 3, 4)
				w.slowDown("n4")
				w.start("n4")
				move := w.awaitMove(phase)
				time.Sleep(delay)
				require.NoError(t, w.leader().Delete(w.within(time.Minute), w.state("n1").NameOf(move.Group)))
				w.groups--
				w.awaitOrder(w.ids()...)
				w.requireStill(2 * deadAfter)
				require.NotContains(t, slices.Collect(maps.Keys(w.layout())), move.Group)
			})
		}
	}
}

func TestLongNewLeaderMeasuresDowntimeItself(t *testing.T) {
	onlyLong(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 6, 4)
		leader := w.leader()
		conf := leader.pilot.Node().Status().Configuration
		w.kill(slices.DeleteFunc(w.ids(), conf.IsVoter)[0])
		layout := w.layout()
		time.Sleep(deadAfter - 2*time.Second)
		_, err := leader.pilot.Node().TransferLeadership(w.within(time.Minute), "")
		require.NoError(t, err)
		time.Sleep(deadAfter - time.Second)
		require.Equal(t, layout, w.layout())
		w.awaitOrder(w.ids()...)
	})
}

// mishaps befall a cluster of seven. Each lasts for some time, and then all seven run again.
var mishaps = map[string]func(w *ward, victim raft.PeerID, last func()){
	"crash": func(w *ward, victim raft.PeerID, last func()) {
		w.kill(victim)
		last()
		w.start(victim)
	},
	"lost disk": func(w *ward, victim raft.PeerID, last func()) {
		w.awaitOrder(w.ids()...) // so that it is the only loss
		w.kill(victim)
		w.wipe(victim)
		last()
		w.start(victim)
		w.awaitOrder(w.ids()...)
	},
	"partition": func(w *ward, victim raft.PeerID, last func()) {
		w.net.Partition([]string{rigAddr(victim)})
		last()
		w.net.Heal()
		w.slowDown()
	},
	"silent zone": func(w *ward, victim raft.PeerID, last func()) {
		zone := slices.DeleteFunc(w.ids(),
			func(id raft.PeerID) bool { return w.up[id].opts.Zone != w.up[victim].opts.Zone })
		w.kill(zone...)
		last()
		for _, id := range zone {
			w.start(id)
		}
	},
	"drain": func(w *ward, victim raft.PeerID, last func()) {
		w.eventually("it is in the directory", func() bool {
			_, known := w.state(w.leader().hostOpts.ID).Process(victim)
			return known
		})
		w.setState(victim, notice.Drained)
		last()
		w.setState(victim, notice.Active)
	},
}

func TestLongClusterConvergesAfterRandomFaults(t *testing.T) {
	onlyLong(t)
	seeds, _ := strconv.ParseUint(os.Getenv("JRAFT_MISHAPS"), 10, 64)
	for seed := range max(seeds, 3) {
		bubble.Run(t, fmt.Sprint(seed), func(t *testing.T) {
			w, r := newWard(t, 7, 7), rand.New(rand.NewPCG(seed, 0))
			w.slowDown()
			w.write()
			for range 6 {
				name := slices.Sorted(maps.Keys(mishaps))[r.IntN(len(mishaps))]
				victim, d := w.ids()[r.IntN(7)], time.Duration(r.Int64N(int64(2*deadAfter)))
				if r.IntN(3) == 0 {
					victim = w.leader().hostOpts.ID
				}
				t.Logf("%s of %s for %v", name, victim, d)
				mishaps[name](w, victim, func() { time.Sleep(d) })
				time.Sleep(time.Duration(r.Int64N(int64(2 * deadAfter))))
			}
			w.awaitOrder(w.ids()...)
			w.requireStill(2 * deadAfter)
			w.write()
		})
	}
}

func TestLongGroupsFollowAProcessToItsNewAddress(t *testing.T) {
	onlyLong(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 4, 4)
		w.kill("n4")
		w.adjust = append(w.adjust,
			func(h *node.HostOptions, _ *Options) { h.Transport = w.net.Transport("elsewhere:1") })
		host := w.start("n4").host
		w.eventually("all configurations have the new address", func() bool {
			return !slices.ContainsFunc(slices.Collect(host.Groups()), func(n *node.Node) bool {
				conf := n.Status().Configuration
				p, _ := conf.Peer("n4")
				return p.Addr != "elsewhere:1"
			})
		})
		w.awaitOrder(w.ids()...)
		w.write()
	})
}

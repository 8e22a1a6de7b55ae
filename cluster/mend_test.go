package cluster

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/mend"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const deadAfter = 10 * time.Second

// ward is a rig whose groups are to be mended.
type ward struct {
	*rig
	groups int
}

func newWard(t *testing.T, processes, groups int) *ward {
	w := &ward{groups: groups,
		rig: newRig(t, processes, func(_ *node.HostOptions, o *Options) { o.DeadAfter = deadAfter })}
	var creators sync.WaitGroup
	errs := make([]error, groups)
	for i := range groups {
		c, ctx := w.up["n1"], w.within(10*time.Minute)
		creators.Go(func() { errs[i] = c.Create(ctx, fmt.Sprint("g", i)) })
	}
	creators.Wait()
	for _, err := range errs {
		require.NoError(t, err)
	}
	w.awaitOrder(w.ids()...)
	return w
}

func (w *ward) status() mend.Status { return w.leader().mender.Status() }

func (w *ward) command(cmd directory.Command) {
	w.t.Helper()
	require.NoError(w.t, w.leader().propose(w.ctx(), cmd))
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
			if replicas[id]++; status.Role == node.Leader {
				leaders[id]++
			}
		}
	}
	for _, a := range on {
		for _, b := range on {
			if leaders[a] > leaders[b]+1 ||
				replicas[a] > replicas[b]+1 && w.up[a].opts.Zone == w.up[b].opts.Zone {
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
func (w *ward) awaitMove(phase string) mend.Move {
	w.t.Helper()
	m := w.leader().mender
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		for _, move := range m.Status().Moves {
			if move.Kind == "move" && strings.HasPrefix(move.Phase, phase) {
				return move
			}
		}
	}
	w.t.Fatalf("no move has reached the phase %q: %+v", phase, m.Status())
	return mend.Move{}
}

func TestDeadProcessIsReplacedAndForgotten(t *testing.T) {
	bubble.Parallel(t)
	bubble.Test(t, func(t *testing.T) {
		w := newWard(t, 5, 6)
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
	})
}

func TestDrainedProcessStaysEmpty(t *testing.T) {
	bubble.Parallel(t)
	bubble.Test(t, func(t *testing.T) {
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

func TestPauseLetsMovesEndAndBeginsNone(t *testing.T) {
	bubble.Parallel(t)
	bubble.Test(t, func(t *testing.T) {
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
	bubble.Parallel(t)
	bubble.Test(t, func(t *testing.T) {
		w := newWard(t, 6, 4)
		zone := []raft.PeerID{"n3", "n6"}
		if slices.Contains(zone, w.leader().hostOpts.ID) {
			zone = []raft.PeerID{"n2", "n5"}
		}
		w.kill(zone...)
		w.requireStill(4 * deadAfter)
		require.True(t, w.status().Blind)
		require.Contains(t, w.status().Waiting, "2 of 6 processes are silent")

		for _, id := range zone {
			w.setState(id, notice.Drained)
		}
		w.awaitOrder(w.ids()...)
	})
}

func TestProcessThatOnlyTheLeaderMissesKeepsItsReplicas(t *testing.T) {
	bubble.Parallel(t)
	bubble.Test(t, func(t *testing.T) {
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
		require.Equal(t, []raft.PeerID{victim}, w.status().Dead)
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
		for delay := range time.Duration(4) {
			bubble.Run(t, fmt.Sprint(phase, " ", delay), func(t *testing.T) {
				w := newWard(t, 6, 6)
				w.slowDown("n7")
				w.start("n7")
				w.awaitMove(phase)
				time.Sleep(delay * 4 * time.Millisecond)
				w.kill(w.leader().hostOpts.ID)
				w.awaitOrder(w.ids()...)
			})
		}
	}
}

func TestLongMoveDoesNotResurrectADeletedGroup(t *testing.T) {
	onlyLong(t)
	for _, phase := range movePhases {
		for delay := range time.Duration(4) {
			bubble.Run(t, fmt.Sprint(phase, " ", delay), func(t *testing.T) {
				w := newWard(t, 3, 4)
				w.slowDown("n4")
				w.start("n4")
				move := w.awaitMove(phase)
				time.Sleep(delay * 4 * time.Millisecond)
				require.NoError(t, w.leader().Delete(w.ctx(), w.state("n1").NameOf(move.Group)))
				w.groups--
				w.awaitOrder(w.ids()...)
				w.requireStill(2 * deadAfter)
				require.NotContains(t, slices.Collect(maps.Keys(w.layout())), move.Group)
			})
		}
	}
}

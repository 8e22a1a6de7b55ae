package cluster

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// unready returns the processes that are up, and whose probe fails.
func (r *rig) unready() []raft.PeerID {
	return slices.DeleteFunc(r.ids(), func(id raft.PeerID) bool {
		w := httptest.NewRecorder()
		admin.ClusterHandler(r.up[id]).ServeHTTP(w, httptest.NewRequest("GET", "/readyz", nil))
		return w.Code == http.StatusOK
	})
}

// isCutOff reports whether package service would make the clients of a process reconnect.
func (r *rig) isCutOff(id raft.PeerID) bool { return clusterhealth.Unwrap(r.up[id]).CutOff(r.minute()) }

func (r *rig) awaitUnready(ids ...raft.PeerID) {
	r.t.Helper()
	r.eventually(fmt.Sprint("the unready processes are ", ids),
		func() bool { return slices.Equal(r.unready(), ids) })
}

// faults has the replicas of a rig panic on command.
type faults struct{ armed sync.Map } // by name and process

func (f *faults) adjust(h *node.HostOptions, o *Options) {
	o.Configure = func(name string, o *node.Options) {
		o.StateMachine = faultyMachine{o.StateMachine, f, name + string(h.ID)}
	}
}

// fail has some replicas of a group panic once, at the command that it sends.
func (f *faults) fail(w *ward, name string, on ...raft.PeerID) {
	for _, id := range on {
		f.armed.Store(name+string(id), true)
	}
	_, _ = tallyAdd.Do(w.within(10*time.Second), w.leader().Group(name), 0) // the leader may fail
}

type faultyMachine struct {
	fsm.StateMachine
	*faults
	key string
}

func (m faultyMachine) Unwrap() fsm.StateMachine { return m.StateMachine }

func (m faultyMachine) Apply(e raft.Entry) any {
	if _, armed := m.armed.LoadAndDelete(m.key); armed {
		panic("a fault of the test")
	}
	return m.StateMachine.Apply(e)
}

func TestReadinessProbeSufficesToReplaceProcesses(t *testing.T) {
	slow.Test(t)
	for name, successors := range map[string][]raft.PeerID{
		"same ids": {"n1", "n2", "n3"}, "new ids": {"n4", "n5", "n6"},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			w := newWard(t, 3, 4)
			w.adjust = append(w.adjust, func(_ *node.HostOptions, o *Options) {
				o.Seeds = append(o.Seeds, "n4:1")
			})
			w.slowDown(successors...)
			w.write()
			for i, id := range w.ids() {
				w.awaitUnready()
				w.kill(id)
				w.write() // every group has a quorum, and all its data
				require.Empty(t, w.unready(), "one that is down takes no other with it")
				w.wipe(id)
				w.start(successors[i])
			}
			w.awaitUnready()
			w.write()
		})
	}
}

func TestASuccessorThatRestartsStillWaitsForAllGroups(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("old", 1)
		r.kill("n3")
		r.start("n6")
		r.awaitRegistered("n6")
		time.Sleep(3 * time.Second)
		require.Contains(t, r.holders(r.createWith("new", 1)), raft.PeerID("n6"))
		restart := func() {
			r.stop("n6")
			r.start("n6")
			time.Sleep(5 * time.Second)
		}
		restart()
		require.Equal(t, []raft.PeerID{"n6"}, r.unready())

		r.start("n3")
		r.awaitUnready()
		r.kill("n3")
		restart()
		require.Empty(t, r.unready(), "it is no longer new")
	})
}

func TestOnlyTheProcessWithAMissingReplicaIsUnready(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f faults
		w := newWard(t, 3, 3, f.adjust)
		w.awaitUnready()
		f.fail(w, "g0", w.ids()...)
		f.fail(w, "g1", w.ids()...)
		time.Sleep(deadAfter)
		require.Empty(t, w.unready(), "two of three groups are broken everywhere")

		f.fail(w, "g2", "n2")
		w.awaitUnready("n2")

		w.kill("n2")
		w.wipe("n2")
		w.start("n2")
		time.Sleep(2 * deadAfter)
		require.Equal(t, []raft.PeerID{"n2"}, w.unready(), "or the broken groups would lose their data")
	})
}

func TestAProcessThatReachesNobodyIsUnready(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 4, 0)
		w.awaitUnready()
		w.net.Partition([]string{rigAddr("n4")})
		w.awaitUnready("n4")
		require.True(t, w.isCutOff("n4"))
		require.False(t, w.isCutOff("n1"))
		w.net.Heal()
		w.awaitUnready()
		require.False(t, w.isCutOff("n4"))
	})
}

func TestLongAnEmptiedProcessIsRefilledAtOnce(t *testing.T) {
	onlyLong(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 200)
		w.slowDown()
		w.kill("n3")
		w.wipe("n3")
		begun := time.Now()
		w.start("n3")
		w.awaitUnready()
		require.Less(t, time.Since(begun), 10*time.Second, "in virtual time")
		require.Len(t, slices.Collect(w.up["n3"].host.Stored()), w.groups)
	})
}

package cluster

import (
	"bytes"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// foundings records which replicas were allowed to bootstrap their groups. While refuse is set, no
// replica can start.
type foundings struct {
	refuse atomic.Bool
	mu     sync.Mutex
	ids    []raft.GroupID
}

func (f *foundings) observe(_ *node.HostOptions, o *Options) {
	o.Configure = func(_ string, o *node.Options) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if o.Bootstrap == node.BootstrapIfEmpty {
			f.ids = append(f.ids, o.Group)
		}
		if f.refuse.Load() {
			o.StateMachine = nil
		}
	}
}

func (f *foundings) of(id raft.GroupID) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(f.ids), func(g raft.GroupID) bool { return g != id }))
}

// Each emptied process replays the entry that names it as a founder.
func TestInitialVotersThatLoseTheirDisksDoNotBootstrapAgain(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		var f foundings
		r := newRig(t, 5, f.observe)
		id, founders := r.createOnLearners()
		require.Equal(t, 3, f.of(id))

		r.kill(founders...)
		for _, p := range founders {
			r.wipe(p)
			r.start(p)
		}
		r.awaitRegistered(founders...)
		time.Sleep(30 * time.Second)
		require.Equal(t, 3, f.of(id))
		require.Equal(t, id, r.up[founders[0]].dir.group("acme").ID)
	})
}

func TestRestartedInitialVoterDoesNotBootstrap(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		var f foundings
		r := newRig(t, 3, f.observe)
		f.refuse.Store(true)
		err := r.up["n1"].Create(r.within(time.Second), "acme")
		require.ErrorContains(t, err, "has not reported a leader")
		require.Equal(t, raft.Unknown, raft.OutcomeOf(err))
		first := r.up["n1"].dir.group("acme")
		require.Equal(t, directory.Founding, first.Phase)

		r.kill("n1", "n2", "n3")
		f.refuse.Store(false)
		before := f.of(first.ID)
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			r.start(id)
		}
		r.eventually("the cluster has completed the creation by itself", func() bool {
			return r.up["n1"].dir.group("acme").Phase == directory.Ready
		})
		require.Equal(t, before, f.of(first.ID))
		r.eventually("one attempt is left", func() bool { return len(r.storedIDs()) == 1 })
		require.Zero(t, r.sum("acme"))
	})
}

func TestGroupWhoseInitialVotersDieIsPlacedAgain(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		var f foundings
		r := newRig(t, 5, f.observe)
		_, learners := r.createOnLearners()
		c := r.leader()
		f.refuse.Store(true)
		require.Error(t, c.Create(r.within(time.Second), "beta"))
		first := c.dir.group("beta")
		require.Subset(t, first.Replicas, learners)

		r.kill(learners...)
		f.refuse.Store(false)
		for _, id := range r.ids() {
			undrain := directory.SetState{ID: id, State: "active"}
			require.NoError(t, c.propose(r.minute(), directory.Command{SetState: &undrain}))
		}
		require.NoError(t, c.Create(r.minute(), "beta"))
		second := c.dir.group("beta")
		require.NotEqual(t, first.ID, second.ID)
		require.ElementsMatch(t, r.ids(), second.Replicas)
		r.eventually("the first attempt is gone", func() bool { return len(r.holders(first.ID)) == 0 })
	})
}

func TestARestoredDirectoryHarmsNoGroup(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		var f foundings
		r := newRig(t, 3, f.observe)
		before := r.createWith("before", 1)
		var backup bytes.Buffer
		member := r.leader().pilot.Node()
		_, err := member.Backup(r.minute(), &backup)
		require.NoError(t, err)
		after := r.createWith("after", 2)

		require.NoError(t, member.Restore(r.minute(), &backup))
		another := r.createWith("another", 4)
		time.Sleep(30 * time.Second)

		require.NotEqual(t, path.Ext(string(after)), path.Ext(string(another)), "no number is used twice")
		require.Equal(t, []int{3, 3}, []int{f.of(before), f.of(after)})
		require.Equal(t, []int{1, 2}, []int{r.routedSum("n1", "before"), r.routedSum("n1", "after")})
	})
}

// awaitRegistered waits until the directory knows the present runs of processes.
func (r *rig) awaitRegistered(ids ...raft.PeerID) {
	r.t.Helper()
	for _, id := range ids {
		r.eventually(string(id)+" has joined", func() bool {
			p, _ := r.state(id).Process(id)
			return p.Run == r.up[id].run
		})
	}
}

func TestSlowBootstrapGetsMoreTime(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(string, *node.Options) { time.Sleep((foundingTimeouts + 2) * time.Second) }
		})
		require.NoError(t, r.up["n1"].Create(r.minute(), "acme"))
	})
}

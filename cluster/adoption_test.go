package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// loseDirectory ends all processes, deletes every copy of the directory, and starts some again.
func (r *rig) loseDirectory(start ...raft.PeerID) {
	r.kill(r.ids()...)
	for _, dir := range r.dirs {
		require.NoError(r.t, os.RemoveAll(filepath.Join(dir, "directory")))
	}
	for _, id := range start {
		r.start(id)
	}
}

func TestNewDirectoryAdoptsExistingGroupsBeforeCreatingAny(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		id := r.createWith("acme", 7)
		r.loseDirectory("n1", "n2", "n3")
		require.NoError(t, r.up["n1"].pilot.Bootstrap(r.minute()))

		require.NoError(t, r.up["n2"].Create(r.minute(), "acme"))
		require.Equal(t, 7, r.routedSum("n3", "acme"))
		require.Equal(t, []raft.GroupID{id}, r.storedIDs())
	})
}

// The directory may be on a process that starts later.
func TestProcessesWithGroupsDoNotBootstrapADirectory(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("acme", 7)
		r.loseDirectory("n2", "n3", "n4")
		time.Sleep(20 * time.Second)
		for _, c := range r.up {
			require.Nil(t, c.pilot.Node())
		}
		_, err := tallySum.Do(r.minute(), r.up["n4"].Group("acme"), struct{}{})
		require.ErrorIs(t, err, raft.ErrNoLeader)
		require.NotErrorIs(t, err, ErrNoGroup)
	})
}

func TestOneReplicaKeepsTheNameOfItsGroup(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, _ := newSplitRig(t)
		r.loseDirectory("n1", "n2", "n3", "n4")
		c := r.up["n1"]
		require.NoError(t, c.pilot.Bootstrap(r.minute()))

		require.ErrorContains(t, c.Create(r.within(8*time.Second), "acme"), "older than the directory")
		require.ErrorContains(t, c.Create(r.within(8*time.Second), "beta"), "[n5 n6] may have groups")
		_, err := tallySum.Do(r.minute(), c.Group("acme"), struct{}{})
		require.ErrorIs(t, err, raft.ErrNoLeader)

		r.start("n5")
		r.start("n6")
		require.NoError(t, c.Create(r.minute(), "acme"))
		require.Equal(t, 7, r.routedSum("n1", "acme"))
		require.NoError(t, c.Create(r.minute(), "beta"))
	})
}

func TestAdoptionPrefersAWorkingGroupToLeftoversOfADeletion(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("acme", 7)
		r.createWith("gone", 1)
		r.kill("n3")
		c := r.up["n1"]
		require.NoError(t, c.Delete(r.minute(), "acme"))
		require.NoError(t, c.Delete(r.minute(), "gone"))
		r.createWith("acme", 8)
		r.loseDirectory("n1", "n2", "n3")
		c = r.up["n1"]
		require.NoError(t, c.pilot.Bootstrap(r.minute()))
		r.awaitRegistered(r.ids()...)

		require.Equal(t, 8, r.routedSum("n3", "acme"))
		_, err := tallySum.Do(r.minute(), r.up["n3"].Group("gone"), struct{}{}, node.Mode(node.Stale))
		require.ErrorContains(t, err, "older than the directory")
		require.NoError(t, c.Delete(r.minute(), "gone"))
		require.NoError(t, c.Create(r.minute(), "gone"))
		require.Zero(t, r.routedSum("n3", "gone"))
	})
}

func TestNewDirectoryWaitsForTheProcessesThatHaveGroups(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, _ := newSplitRig(t, slowBeats)
		require.NoError(t, r.leader().Delete(r.minute(), "ballast"))
		time.Sleep(time.Second)
		r.loseDirectory(r.ids()...)
		slow := transport.Link{DelayMin: 200 * time.Millisecond, DelayMax: 200 * time.Millisecond}
		for _, from := range offTheDirectory {
			for _, to := range r.ids() {
				r.net.SetLink(rigAddr(from), rigAddr(to), slow)
			}
		}
		require.NoError(t, r.up["n1"].pilot.Bootstrap(r.minute()))

		require.NoError(t, r.up["n1"].Create(r.minute(), "acme"))
		require.Equal(t, 7, r.routedSum("n1", "acme"))
	})
}

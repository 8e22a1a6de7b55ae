package cluster

import (
	"bytes"
	"context"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func quickDeaths(_ *node.HostOptions, o *Options) { o.DeadAfter = deadAfter }

// recoverOn makes a process that is down the only voter of the directory and of a group.
func (r *rig) recoverOn(id raft.PeerID, g raft.GroupID) {
	self := []raft.Peer{{ID: id, Addr: rigAddr(id)}}
	_, err := datadir.RecoverHost(r.dirs[id], map[raft.GroupID][]raft.Peer{g: self}, false)
	require.NoError(r.t, err)
	_, err = node.Recover(filepath.Join(r.dirs[id], "directory"), self)
	require.NoError(r.t, err)
}

func TestAMajorityStartsWithoutItsVolumesAndGetsThemBack(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, quickDeaths)
		id, volumes := r.createWith("acme", 7), map[raft.PeerID]string{}
		r.kill("n2", "n3")
		for _, p := range []raft.PeerID{"n2", "n3"} {
			volumes[p] = r.dirs[p]
			r.wipe(p)
			r.start(p)
		}
		time.Sleep(2 * deadAfter)
		require.Subset(t, r.unready(), []raft.PeerID{"n2", "n3"})
		require.Error(t, r.up["n2"].Create(r.within(time.Second), "acme"))

		for p, dir := range volumes {
			r.kill(p)
			r.dirs[p] = dir
			r.start(p)
		}
		r.awaitUnready()
		r.requireSum("acme", 7)
		require.Equal(t, []raft.GroupID{id}, r.storedIDs())
	})
}

func TestNewProcessesAreUnreadyWhileARecoveredGroupHasOneVoter(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, quickDeaths)
		id := r.createWith("acme", 7)
		require.NoError(t, operated{r.leader()}.Pause(r.minute(), true)) // as if the copies were slow
		time.Sleep(time.Second)
		r.kill(r.ids()...)
		r.recoverOn("n1", id)
		r.wipe("n2")
		r.wipe("n3")
		for _, p := range []raft.PeerID{"n1", "n2", "n3"} {
			r.start(p)
		}
		r.awaitRegistered(r.ids()...)
		time.Sleep(deadAfter)
		require.Equal(t, []raft.PeerID{"n2", "n3"}, r.unready())

		require.NoError(t, operated{r.leader()}.Pause(r.minute(), false))
		r.awaitUnready()
		r.kill("n1")
		r.requireSum("acme", 7)
	})
}

func TestTheLostMajorityOfARecoveredClusterReturns(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, quickDeaths)
		id := r.createWith("acme", 7)
		time.Sleep(time.Second)
		r.kill("n1")
		_, err := tallyAdd.Do(r.minute(), r.up["n2"].Group("acme"), 100)
		require.NoError(t, err)
		r.kill("n2", "n3")
		r.recoverOn("n1", id)
		for _, p := range []raft.PeerID{"n1", "n4", "n5"} {
			r.start(p)
		}
		for _, p := range []raft.PeerID{"n2", "n3"} {
			require.NoError(t, operated{r.up["n1"]}.Drain(r.minute(), p, true))
		}
		r.eventually("the group is whole", func() bool { return len(r.holders(id)) == 3 })
		r.awaitUnready()

		r.start("n2")
		r.start("n3")
		time.Sleep(2 * deadAfter)
		require.Equal(t, r.ids(), r.holders(id))
		require.Equal(t, 7, r.routedSum("n4", "acme"))
		sum, err := tallyAdd.Do(r.within(5*time.Second), r.up["n2"].Group("acme"), 1)
		require.True(t, err != nil || sum == 8, "the old side has answered %d", sum)
		require.Equal(t, []raft.PeerID{"n2", "n3"}, r.unready())
	})
}

func TestRetiredProcessesThatReturnDoNotServeADeletedGroup(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, id := newSplitRig(t)
		r.adjust = append(r.adjust, slowBeats, quickDeaths)
		r.kill(r.ids()...)
		for _, p := range []raft.PeerID{"n1", "n2", "n3"} {
			r.start(p)
		}
		c := operated{r.leader()}
		require.NoError(t, c.Pause(r.minute(), false))
		for _, p := range offTheDirectory {
			require.NoError(t, c.Drain(r.minute(), p, true))
		}
		require.NoError(t, c.Delete(r.minute(), "acme"))
		r.createWith("acme", 1)
		r.eventually("they are forgotten", func() bool {
			return len(r.state("n1").Processes()) == 3 && len(c.members()) == 3
		})

		for _, p := range offTheDirectory {
			r.start(p)
		}
		require.Equal(t, 1, r.routedSum("n4", "acme"))
		r.awaitKeepers(offTheDirectory...)
		require.Equal(t, offTheDirectory, r.holders(id))
	})
}

func TestNewDirectoryListsNoGroupsUntilAdoptionIsComplete(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("acme", 7)
		r.loseDirectory("n1", "n2", "n3", "n4")
		listed, ctx := make(chan []string), r.minute()
		for _, c := range r.up {
			go func() {
				names, _ := c.Groups(ctx)
				listed <- names
			}()
		}
		require.NoError(t, r.up["n1"].pilot.Bootstrap(r.minute()))
		var all [][]string
		for range r.up {
			all = append(all, <-listed)
		}
		require.Equal(t, [][]string{{"acme"}, {"acme"}, {"acme"}, {"acme"}}, all)
	})
}

func TestANewDirectoryDoesNotServeAGroupWithAPartOfItsBackup(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(_ string, o *node.Options) { o.Snapshot.Every = 3 * time.Second }
		})
		r.deskAt("n1").stage("untouched", 1)
		staged := r.deskAt("n1").stage("acme", 1)
		n := r.member("n1", staged.Group)
		backup, begun := r.backupAfter(staged.Group, 50), n.Status().Last
		for _, p := range []raft.PeerID{"n2", "n3"} {
			r.net.SetLink(rigAddr(p), rigAddr("n1"),
				transport.Link{DelayMin: 300 * time.Millisecond, DelayMax: 300 * time.Millisecond})
		}
		ctx, interrupt := context.WithCancel(r.minute())
		ended := make(chan error)
		go func() { ended <- n.Restore(ctx, node.Act(bytes.NewReader(backup))) }()
		r.eventually("the restore is in the log", func() bool {
			return r.member("n2", staged.Group).Status().Last > begun+10
		})
		interrupt()
		require.Error(t, <-ended)
		time.Sleep(5 * time.Second) // snapshots are due

		r.loseDirectory("n1", "n2", "n3")
		require.NoError(t, r.up["n1"].pilot.Bootstrap(r.minute()))
		time.Sleep(10 * time.Second)
		for _, name := range []string{"acme", "untouched"} {
			_, err := tallyAdd.Do(r.minute(), r.up["n1"].Group(name), 1)
			require.ErrorContains(t, err, "older than the directory", name)
		}

		d := r.deskAt("n1")
		d.restoreSeven(d.stage("acme", 10))
		r.requireSum("acme", 7)
	})
}

// The operator has not waited for the processes of a group, and a client has created its name.
func TestAHiddenGroupGetsItsNameBack(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, id := newSplitRig(t)
		r.loseDirectory("n1", "n2", "n3")
		require.NoError(t, r.up["n1"].pilot.Bootstrap(r.minute()))
		require.NoError(t, r.up["n1"].Create(r.minute(), "acme"))
		for _, p := range offTheDirectory {
			r.start(p)
		}
		r.awaitRegistered(offTheDirectory...)
		time.Sleep(5 * time.Second)

		d, adopt := r.deskAt("n1"), "POST /cluster/adopt?group="+string(id)
		require.Contains(t, d.send(http.StatusConflict, adopt), "raftctl delete-group acme")
		d.send(http.StatusOK, "POST /cluster/delete?name=acme")
		d.send(http.StatusOK, adopt)
		r.requireSum("acme", 7)
	})
}

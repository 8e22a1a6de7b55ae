package cluster

import (
	"bytes"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// These tests are about data that a cluster must keep although its directory is wrong about it.

// rollBack restores the directory to what it was when a group, which is Ready, was Founding.
func (r *rig) rollBack(name string) {
	r.t.Helper()
	c := r.leader()
	image := r.state(c.hostOpts.ID).Image()
	for i := range image.Groups {
		if g := &image.Groups[i]; g.Name == name {
			g.Phase = directory.Founding
		}
	}
	then, err := directory.DecodeState(image.Encode())
	require.NoError(r.t, err)

	// The backup comes from a group of its own, which has that state.
	tr := r.net.Transport("past:1")
	defer tr.Close()
	past := openCopy(r.t.TempDir(), c.log)
	defer past.close()
	past.applied = then
	n, err := node.Start(node.Options{
		ID: "past", Group: directory.GroupID, Dir: r.t.TempDir(), Transport: tr, StateMachine: past,
		Peers: []raft.Peer{{ID: "past", Addr: "past:1"}}, Logger: c.log,
	})
	require.NoError(r.t, err)
	defer n.Stop(r.minute())
	_, err = n.Read(r.minute())
	require.NoError(r.t, err)
	var backup bytes.Buffer
	_, err = n.Backup(r.minute(), &backup)
	require.NoError(r.t, err)
	require.NoError(r.t, c.pilot.Node().Restore(r.minute(), &backup))
}

// offTheDirectory are the processes with the group of newSplitRig.
var offTheDirectory = []raft.PeerID{"n4", "n5", "n6"}

// newSplitRig returns a cluster with the group "acme" on learners of the directory.
func newSplitRig(t *testing.T, adjust ...func(*node.HostOptions, *Options)) (*rig, raft.GroupID) {
	r := newRig(t, 3, adjust...)
	require.NoError(t, operated{r.leader()}.Pause(r.minute(), true))
	require.NoError(t, r.leader().Create(r.minute(), "ballast"))
	for _, p := range offTheDirectory {
		r.start(p)
	}
	r.awaitRegistered(offTheDirectory...)
	time.Sleep(time.Second)
	id := r.createWith("acme", 7)
	require.Equal(t, offTheDirectory, r.holders(id))
	return r, id
}

// adopt adopts a group as raftctl does.
func (r *rig) adopt(n *node.Node) {
	r.t.Helper()
	conf := n.Status().Configuration
	row := adminjson.GroupRow{Group: n.Status().Group, Index: conf.Index,
		Life: adminjson.Hex(conf.Life)}
	for _, p := range conf.Voters {
		row.Voters = append(row.Voters, p.ID)
	}
	require.NoError(r.t, operated{r.leader()}.Adopt(r.minute(), row))
}

func (r *rig) routedSum(on raft.PeerID, name string) int {
	r.t.Helper()
	sum, err := tallySum.Do(r.minute(), r.up[on].Group(name), struct{}{})
	require.NoError(r.t, err)
	return sum
}

func TestOneReplicaWithDataCompletesABootstrap(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, _ := newSplitRig(t)
		r.kill(offTheDirectory...)
		r.start("n4") // it has no leader, and applies nothing
		r.rollBack("acme")
		time.Sleep(30 * time.Second)

		r.start("n5")
		require.Equal(t, 7, r.routedSum("n1", "acme"))
	})
}

func TestAbandonedBootstrapKeepsItsData(t *testing.T) {
	slow.Test(t)
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot=", snapshot), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r, id := newSplitRig(t)
				if snapshot {
					_, err := r.member("n4", id).Snapshot(r.minute())
					require.NoError(t, err)
				}
				r.kill(offTheDirectory...)
				r.rollBack("acme")
				require.NoError(t, r.leader().Create(r.minute(), "acme"))
				require.NotEqual(t, id, r.leader().dir.group("acme").ID)

				for _, p := range offTheDirectory {
					r.start(p)
				}
				r.awaitRegistered(offTheDirectory...)
				require.NoError(t, r.leader().Delete(r.minute(), "acme"))
				time.Sleep(15 * time.Second)
				require.Equal(t, offTheDirectory, r.holders(id))
				health, err := r.leader().Health(r.minute())
				require.NoError(t, err)
				require.Equal(t, 1, health.Groups[adminjson.Unlisted])

				r.adopt(r.member("n4", id))
				require.Equal(t, 7, r.routedSum("n1", "acme"))
				require.NoError(t, r.leader().Delete(r.minute(), "acme"))
				r.eventually("the replicas are gone", func() bool { return len(r.holders(id)) == 0 })
			})
		})
	}
}

// hostWith gives a process that is down the only replica of a group, which no cluster has made.
func (r *rig) hostWith(id raft.PeerID, g raft.GroupID, sum int) {
	r.t.Helper()
	r.dirs[id] = r.t.TempDir()
	tr := r.net.Transport(rigAddr(id))
	defer tr.Close()
	h, err := node.NewHost(node.HostOptions{
		ID: id, Dir: r.dirs[id], Transport: tr, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(r.t, err)
	n, err := h.Start(node.Options{
		Group: g, Peers: []raft.Peer{{ID: id, Addr: rigAddr(id)}}, StateMachine: tallyApp.NewMachine(),
		Bootstrap: node.BootstrapIfEmpty,
	})
	require.NoError(r.t, err)
	_, err = tallyAdd.Do(r.minute(), n, sum)
	require.NoError(r.t, err)
	require.NoError(r.t, h.Stop(r.minute()))
}

// n5 is a Host of another deployment, which was given the wrong seeds.
func TestOtherGroupWithAnAdoptedIDIsNeitherServedNorDeleted(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3)
		r.hostWith("n4", "users", 4)
		r.hostWith("n5", "users", 5)
		r.start("n4")
		r.awaitRegistered("n4")
		r.adopt(r.member("n4", "users"))
		r.start("n5")
		r.awaitRegistered("n5")
		time.Sleep(5 * time.Second)
		require.Equal(t, 4, r.routedSum("n5", "users"))

		require.NoError(t, r.leader().Delete(r.minute(), "users"))
		for range 2 {
			time.Sleep(5 * time.Second)
			require.Equal(t, []raft.PeerID{"n5"}, r.holders("users"))
			sum, err := tallySum.Do(r.minute(), r.member("n5", "users"), struct{}{})
			require.NoError(t, err)
			require.Equal(t, 5, sum)
			r.stop("n5")
			r.start("n5")
		}
	})
}

// A dead process can be forgotten just after it was chosen as a founder, and a directory that has
// gone back in time lacks those that have joined since.
func TestAVoterThatTheDirectoryLacksIsReplaced(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		w := newWard(t, 4, 2)
		w.kill("n2")
		w.command(directory.Command{Forget: "n2"})
		w.awaitOrder(w.ids()...)
	})
}

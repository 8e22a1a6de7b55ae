package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// slowBeats makes virtual time cheaper.
func slowBeats(h *node.HostOptions, _ *Options) { h.HeartbeatInterval = time.Second / 3 }

// cutOff puts some processes on one side of a partition.
func (r *rig) cutOff(ids ...raft.PeerID) {
	var side []string
	for _, id := range ids {
		side = append(side, rigAddr(id))
	}
	r.net.Partition(side)
}

func TestDeleteWaitsForAMajorityThatTheDirectoryDoesNotKnow(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, id := newSplitRig(t)
		c := r.leader()
		r.cutOff("n5", "n6")
		require.NoError(t, c.propose(r.minute(), directory.Command{Assign: []directory.Assignment{
			{ID: id, Replicas: []raft.PeerID{"n1", "n2", "n4"}, Voters: 3, Conf: 99, Term: 99},
		}}))

		require.ErrorContains(t, c.Delete(r.within(10*time.Second), "acme"), "has not ended")
		_, err := tallyAdd.Do(r.minute(), r.up["n5"].Group("acme"), 1)
		require.NoError(t, err)

		r.net.Heal()
		require.NoError(t, c.Delete(r.minute(), "acme"))
		r.eventually("the replicas are gone", func() bool { return len(r.holders(id)) == 0 })
	})
}

func TestNoLeaseOutlastsDelete(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(_ string, o *node.Options) { o.LeaseReads = true }
		})
		id, c := r.createWith("acme", 7), r.leader()
		old := r.up["n1"]
		if old == c {
			old = r.up["n2"]
		}
		if n := r.member(old.hostOpts.ID, id); n.Status().Role != node.Leader {
			_, err := n.TransferLeadership(r.minute(), old.hostOpts.ID)
			require.NoError(t, err)
		}
		// A new leader's first round gives no lease if the followers have not stored the term yet.
		time.Sleep(2 * old.hostOpts.HeartbeatInterval)
		read := func() error {
			_, err := tallySum.Do(r.within(time.Second), old.Group("acme"), struct{}{},
				node.Mode(node.Lease))
			return err
		}
		require.NoError(t, read())
		r.cutOff(old.hostOpts.ID)
		require.NoError(t, read(), "it has a lease")

		require.NoError(t, c.Delete(r.minute(), "acme"))
		require.Error(t, read())
	})
}

func TestALostGroupIsDeletedWhileAnotherIsLost(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, func(_ *node.HostOptions, o *Options) { o.DeadAfter = deadAfter })
		c := operated{r.leader()}
		require.NoError(t, c.Pause(r.minute(), true))
		for _, name := range []string{"ballast1", "ballast2"} {
			require.NoError(t, c.Create(r.minute(), name))
		}
		for _, p := range offTheDirectory {
			r.start(p)
		}
		r.awaitRegistered(offTheDirectory...)
		time.Sleep(time.Second)
		for _, name := range []string{"acme", "zenith"} {
			require.Equal(t, offTheDirectory, r.holders(r.createWith(name, 1)))
		}
		r.kill(offTheDirectory...)
		require.NoError(t, c.Pause(r.minute(), false))
		require.ErrorContains(t, c.Delete(r.within(2*deadAfter), "acme"), "has not ended",
			"half of the cluster may be behind a partition")

		for _, p := range offTheDirectory {
			require.NoError(t, c.Drain(r.minute(), p, true))
		}
		require.NoError(t, c.Delete(r.within(5*time.Second), "acme"))
		require.Equal(t, directory.Ready, c.dir.group("zenith").Phase)
	})
}

func TestACreateThatLostItsAnswerDoesNotUndoADelete(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.start("n4")
		r.awaitRegistered("n4")
		c := r.leader()
		require.NoError(t, operated{c}.Drain(r.minute(), "n4", false))
		back := func(l transport.Link) { r.net.SetLink(rigAddr(c.hostOpts.ID), rigAddr("n4"), l) }
		back(transport.Link{DelayMin: 100 * time.Millisecond, DelayMax: 100 * time.Millisecond})
		c.dir.watch(func(directory.Changes) {
			if c.dir.group("acme").Phase == directory.Placing {
				back(transport.Link{Drop: 1})
			}
		})
		created, ctx := make(chan error, 1), r.minute()
		go func() { created <- r.up["n4"].Create(ctx, "acme") }()
		r.eventually("the group exists", func() bool {
			return c.dir.group("acme").Phase == directory.Ready
		})
		require.NoError(t, c.Delete(r.minute(), "acme"))
		time.Sleep(6 * time.Second)
		back(transport.Link{})

		err := <-created
		require.ErrorIs(t, err, errCreationOpen)
		require.Equal(t, raft.Unknown, raft.OutcomeOf(err))
		names, err := c.Groups(r.minute())
		require.NoError(t, err)
		require.Empty(t, names)
	})
}

// No process knows of a deletion, so only the group's own log can refuse.
func TestAGroupServesNothingAfterItsLastEntry(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		id := r.createWith("acme", 7)
		_, err := r.member("n1", id).Apply(r.minute(), []byte(bridge.End))
		require.NoError(t, err)
		_, err = r.member("n1", id).Snapshot(r.minute())
		require.ErrorContains(t, err, "it was deleted", "a snapshot would lose that entry")

		for _, target := range []typed.Target{r.member("n1", id), r.up["n2"].Group("acme")} {
			_, err = tallyAdd.Do(r.minute(), target, 1)
			require.ErrorIs(t, err, ErrNoGroup)
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
			_, err = tallySum.Do(r.minute(), target, struct{}{})
			require.ErrorIs(t, err, ErrNoGroup)
		}
		r.eventually("the directory has learned it", func() bool { return len(r.holders(id)) == 0 })
	})
}

// Drained processes are not taken for a partition, so repair goes on, and would forget them.
func TestDeleteWaitsForAMajorityThatOnlyCountsAsDead(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, _ := newSplitRig(t, slowBeats, quickDeaths)
		c := operated{r.leader()}
		r.kill(offTheDirectory...)
		for _, p := range offTheDirectory {
			require.NoError(t, c.Drain(r.minute(), p, false))
		}
		require.NoError(t, c.Pause(r.minute(), false))
		err := c.Delete(r.within(2*deadAfter), "acme")
		require.ErrorContains(t, err, "drain ID --retire")
		require.ErrorContains(t, err, "may go on acknowledging writes")
		require.ElementsMatch(t, offTheDirectory, c.repairLoop.Status().Dead)

		for _, p := range offTheDirectory {
			require.NoError(t, c.Drain(r.minute(), p, true))
		}
		require.NoError(t, c.Delete(r.within(5*time.Second), "acme"))
	})
}

// The copy of the directory is not trusted, so only the lost answer ties the target to its group.
func TestRetryAfterALostAnswerDoesNotReachOrDenyARecreatedGroup(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		leader := r.member("n1", r.createWith("acme", 7)).Status().Leader.ID
		c := r.up["n1"]
		if leader == "n1" {
			c = r.up["n2"]
		}
		_, err := tallyAdd.Do(r.minute(), c.Group("acme"), 1) // so the link is set up
		require.NoError(t, err)
		back := func(l transport.Link) { r.net.SetLink(rigAddr(leader), rigAddr(c.hostOpts.ID), l) }
		back(transport.Link{Drop: 1})
		target := c.Group("acme")
		c.dir.mu.Lock()
		c.dir.lastSync = time.Time{}
		c.dir.mu.Unlock()
		_, err = tallyAdd.Do(r.within(time.Second/2), target, 1)
		require.Equal(t, raft.Unknown, raft.OutcomeOf(err))
		back(transport.Link{})

		require.NoError(t, c.Delete(r.minute(), "acme"))
		_, err = tallyAdd.Do(r.minute(), target, 1)
		require.ErrorIs(t, err, ErrNoGroup)
		require.NoError(t, c.Create(r.minute(), "acme"))
		_, err = tallyAdd.Do(r.minute(), target, 1)
		require.ErrorIs(t, err, errNameReused)
		require.Zero(t, r.routedSum("n3", "acme"))
	})
}

// No poll asks a forgotten process, which may still trust its copy, and answer stale queries of the deleted group.
func TestNewDirectoryLeaderReservesNameForForgottenProcess(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, _ := newSplitRig(t, slowBeats)
		old, forgotten := r.leader(), r.up["n6"]
		require.NoError(t, forgotten.sync(r.minute()))
		r.cutOff("n6")
		require.NoError(t, old.propose(r.minute(), directory.Command{Forget: "n6"}))
		_, err := old.pilot.Node().TransferLeadership(r.minute(), "")
		require.NoError(t, err)

		require.NoError(t, old.Delete(r.minute(), "acme"))
		require.NoError(t, old.Create(r.minute(), "acme"))

		sum, err := tallySum.Do(r.within(time.Second), forgotten.Group("acme"), struct{}{}, node.Mode(node.Stale))
		require.Error(t, err, "the deleted group has answered %d", sum)
	})
}

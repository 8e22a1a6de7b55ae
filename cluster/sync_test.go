package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// follower returns a process that does not lead the directory.
func (r *rig) follower() raft.PeerID {
	if r.leader() == r.up["n1"] {
		return "n2"
	}
	return "n1"
}

func TestRecreatedGroupIsNeverMistakenForItsPredecessor(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("acme", 7)
		c, away := r.leader(), r.follower()
		read := func(o node.ReadOption) error {
			_, err := tallySum.Do(r.within(time.Second/10), r.up[away].Group("acme"), struct{}{}, o)
			return err
		}
		r.cutOff(away)
		require.NoError(t, read(node.Mode(node.Stale)))

		require.NoError(t, c.Delete(r.minute(), "acme"))
		require.NoError(t, c.Create(r.minute(), "acme"))
		for range 2 {
			require.Error(t, read(node.Mode(node.Stale)))
			require.Error(t, read(node.MaxStale(time.Hour)))
			r.kill(away)
			r.start(away)
		}
		r.net.Heal()
		require.Zero(t, r.routedSum(away, "acme"))
	})
}

func TestStaleProcessDoesNotReportANewGroupAsMissing(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("acme", 7)
		c, away := r.leader(), r.follower()
		r.kill(away)
		require.NoError(t, c.Delete(r.minute(), "acme"))
		require.NoError(t, c.Create(r.minute(), "acme"))
		require.NoError(t, c.Create(r.minute(), "beta"))

		r.net.SetLink(rigAddr(c.hostOpts.ID), rigAddr(away), transport.Link{Cut: true})
		r.start(away)
		for _, name := range []string{"acme", "beta"} {
			sum, err := tallySum.Do(r.minute(), r.up[away].Group(name), struct{}{}, node.Mode(node.Stale))
			require.NoError(t, err)
			require.Zero(t, sum)
		}
		_, err := tallySum.Do(r.minute(), r.up[away].Group("none"), struct{}{})
		require.ErrorIs(t, err, ErrNoGroup)
	})
}

func TestProcessesThatDoNotHearTheDirectorysLeaderServeANewcomer(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, _ := newSplitRig(t)
		for _, p := range offTheDirectory {
			r.net.SetLink(rigAddr(r.leader().hostOpts.ID), rigAddr(p), transport.Link{Cut: true})
		}
		r.start("n7")
		r.awaitRegistered("n7")
		sum, err := tallyAdd.Do(r.minute(), r.up["n7"].Group("acme"), 1)
		require.NoError(t, err)
		require.Equal(t, 8, sum)
	})
}

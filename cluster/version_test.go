package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestRepairSkipsAProcessWhoseProgramIsTooOld(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, quickDeaths)
		r.app = typed.New[tally](typed.Since(1))
		ids := r.ids()
		r.stop(ids...)
		for _, id := range ids {
			r.start(id)
		}
		c := operated{r.leader()}
		require.NoError(t, c.Create(r.minute(), "acme"))
		n := r.replica("acme")
		r.eventually("the group has the version",
			func() bool { return n.Status().Configuration.Version == 1 })
		r.start("n7")
		r.app = nil
		r.start("n4") // in the same zone as n1 and n7, and the first of equals
		r.awaitRegistered("n4", "n7")

		begun, id := time.Now(), n.Status().Group
		require.NoError(t, c.Drain(r.minute(), "n1", false))
		r.eventually("the replica has moved", func() bool {
			require.NotContains(t, r.holders(id), raft.PeerID("n4"))
			return slices.Equal(r.holders(id), []raft.PeerID{"n2", "n3", "n7"})
		})
		require.Less(t, time.Since(begun), 20*time.Second)
	})
}

func TestGroupThatLacksVotersKeepsItsVersionForOlderProcesses(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		require.NoError(t, operated{r.leader()}.Pause(r.minute(), true))
		id := r.createWith("acme", 7)
		_, err := r.member("n1", id).ChangePeers(r.minute(), node.Remove("n3"))
		require.NoError(t, err)
		upgrade := func(p raft.PeerID) { r.stop(p); r.start(p); r.awaitRegistered(p) }
		version := func() uint32 { return r.member("n1", id).Status().Configuration.Version }

		r.app = typed.New[tally](typed.Since(1))
		typed.Command(r.app, "add", func(*tally, raft.Entry, int) (int, error) { return 0, nil })
		upgrade("n1")
		upgrade("n2")
		time.Sleep(20 * time.Second)
		require.Zero(t, version(), "only n3 can take the third replica")

		upgrade("n3")
		r.eventually("the version has risen", func() bool { return version() == 1 })
	})
}

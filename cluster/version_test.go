package cluster

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestOneProcessHoldsTheDirectorysVersion(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		holds := map[raft.PeerID]bool{"n3": true}
		r := newRig(t, 3, slowBeats, func(h *node.HostOptions, o *Options) {
			o.HoldVersion = holds[h.ID]
		})
		restart := func() { r.stop("n3"); r.start("n3"); r.awaitRegistered("n3") }
		r.createWith("acme", 1)
		require.NoError(t, r.up["n1"].Delete(r.minute(), "acme"))
		r.createWith("acme", 7)
		restart()
		time.Sleep(10 * time.Second)
		require.False(t, r.leader().upgraded())
		require.Regexp(t, `^JRDIR \w+ 1 `, string(r.state("n1").Image().Encode()))

		holds["n3"] = false
		restart()
		r.eventually("the version has risen", r.up["n1"].upgraded)

		holds["n3"] = true // too late, but that stops nothing
		restart()
		require.NoError(t, r.up["n3"].Delete(r.minute(), "acme"))
	})
}

func TestHoldingTheApplicationsVersionHoldsTheDirectorys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		app, dir := typed.New[tally](), t.TempDir()
		typed.Command(app, "new", func(*tally, raft.Entry, int) (int, error) { return 0, nil },
			typed.Since(1))
		rises := func(o Options) bool {
			tr := transport.NewNetwork(1).Transport("n1:1")
			defer tr.Close()
			o.Seeds, o.Admit, o.Replicas = []string{"n1:1"}, autopilot.AdmitAll, 1
			c, err := Start(t.Context(), node.HostOptions{
				ID: "n1", Dir: dir, Transport: tr, Logger: slog.New(slog.DiscardHandler),
			}, app, o)
			require.NoError(t, err)
			defer c.Stop(t.Context())
			require.NoError(t, c.Create(t.Context(), "acme"))
			time.Sleep(10 * time.Second)
			return c.upgraded()
		}
		lower := func(_ string, o *node.Options) { o.Version = 0 }
		require.False(t, rises(Options{HoldVersion: true, Configure: lower}))
		require.False(t, rises(Options{Configure: lower}))
		require.True(t, rises(Options{}))
	})
}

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

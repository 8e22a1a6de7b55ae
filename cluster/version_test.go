package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// withholding keeps the directory in format 1, as a process of release 15 does with --hold-version.
type withholding struct{ transport.Transport }

func (w withholding) Send(addr string, msgs []raft.Message) {
	msgs = slices.Clone(msgs)
	for i, m := range msgs {
		if report, ok := m.Body.(*message.Report); ok && m.Group == directory.GroupID {
			held := *report
			held.Withheld = held.Version
			msgs[i].Body = &held
		}
	}
	w.Transport.Send(addr, msgs)
}

// newRigInFormat1 starts three processes, which keep the directory in format 1 unless they start with r.holds unset.
func newRigInFormat1(t *testing.T) *rig {
	r := newEmptyRig(t, slowBeats)
	r.holds = true
	r.join(3)
	return r
}

func TestDirectoryHasFormat1WhileRelease15HoldsIt(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRigInFormat1(t)
		r.createWith("acme", 1)
		require.NoError(t, r.up["n1"].Delete(r.minute(), "acme"))
		r.createWith("acme", 7)
		time.Sleep(10 * time.Second)
		require.False(t, r.leader().upgraded())
		require.Regexp(t, `^JRDIR \w+ 1 `, string(r.state("n1").Image().Encode()))

		r.holds = false
		for _, id := range r.ids() {
			r.stop(id)
			r.start(id)
			r.awaitRegistered(id)
		}
		r.eventually("the version has risen", r.up["n1"].upgraded)
		require.NoError(t, r.up["n3"].Delete(r.minute(), "acme"))
	})
}

// Format 1 can't end a group before its deletion, nor restore a backup into a hidden group.
func TestDirectoryLeavesFormat1BesideAProcessThatHoldsIt(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRigInFormat1(t)
		r.stop(r.ids()...)
		r.start("n3")
		r.holds = false
		r.start("n1")
		r.start("n2")
		r.eventually("the directory has a leader", func() bool { return r.up["n1"].pilot.Node() != nil && r.up["n1"].sync(r.minute()) == nil })
		_, err := r.up["n1"].pilot.Node().TransferLeadership(r.minute(), "n1")
		require.NoError(t, err)

		r.eventually("the version has risen", r.up["n3"].upgraded)
	})
}

func TestHoldVersionLeavesAllFeaturesOn(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats, func(_ *node.HostOptions, o *Options) { o.HoldVersion = true })
		require.True(t, r.leader().upgraded())
		conf := r.leader().pilot.Node().Status().Configuration
		require.Equal(t, "1", conf.Description("n3").Labels[expiringKeysLabel], "release 15 looks for the label")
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

package cluster

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestAProcessThatOnlyTheLeaderMissesIsNotForgotten(t *testing.T) {
	slow.Test(t)
	const deadAfter = 15 * time.Second
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3, func(_ *node.HostOptions, o *Options) { o.DeadAfter = deadAfter })
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		far := r.start("n4")
		r.eventually("n4 has joined", func() bool { return len(r.state("n4").Processes()) == 4 })
		leader := far.pilot.Node().Status().Leader
		r.net.SetLink(leader.Addr, rigAddr("n4"), transport.Link{Cut: true})
		r.net.SetLink(rigAddr("n4"), leader.Addr, transport.Link{Cut: true})

		time.Sleep(2 * deadAfter)
		require.Len(t, r.state(leader.ID).Processes(), 4)
		_, err := tallyAdd.Do(r.minute(), far.Group("a"), 1)
		require.NoError(t, err)
		_, err = tallyAdd.Do(r.minute(), far.Group("b"), 1)
		require.ErrorIs(t, err, ErrNoGroup)

		r.kill("n4")
		time.Sleep(deadAfter)
		require.NoError(t, r.up[leader.ID].Create(r.minute(), "b")) // or the next round is far away
		r.eventually("n4 is forgotten", func() bool { return len(r.state(leader.ID).Processes()) == 3 })
	})
}

func TestAProcessJoinsWithoutALinkToTheLeader(t *testing.T) {
	slow.Test(t)
	refused, silent := transport.Link{Cut: true}, transport.Link{Drop: 1}
	for name, c := range map[string]struct {
		to, from transport.Link
		emptied  bool
	}{
		"both": {to: silent, from: silent}, "to the leader": {to: refused},
		"from the leader": {from: refused}, "emptied": {to: refused, emptied: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 3)
				require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
				if c.emptied {
					r.start("n4")
					r.eventually("n4 has joined", func() bool { return !r.up["n4"].needsLeader() })
					r.kill("n4")
					r.wipe("n4")
				}
				leader := rigAddr(r.leader().hostOpts.ID)
				r.net.SetLink(rigAddr("n4"), leader, c.to)
				r.net.SetLink(leader, rigAddr("n4"), c.from)
				far := r.start("n4")
				_, err := tallyAdd.Do(r.within(20*time.Second), far.Group("a"), 1, typed.Key("k"))
				require.NoError(t, err)
				time.Sleep(5 * time.Second)
				term := far.pilot.Node().Status().Term
				time.Sleep(12 * time.Second)
				require.Equal(t, term, far.pilot.Node().Status().Term, "the handovers have ended")
			})
		})
	}
}

// beforeAdminCall is a transport that calls a function before it sends an admin request to the directory group.
type beforeAdminCall struct {
	transport.Transport
	hook func()
}

func (b beforeAdminCall) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if r.Kind == transport.AdminRequest && r.Group == directory.GroupID {
		b.hook()
	}
	return b.Transport.Call(ctx, addr, r)
}

func TestHandoverIsRetriedSoonIfTheLeaderWasChangingMembers(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		net, asks := transport.NewNetwork(1), make(chan struct{})
		hook := sync.OnceFunc(func() { close(asks) })
		r := newRig(t, 3, func(h *node.HostOptions, _ *Options) {
			h.Transport = beforeAdminCall{net.Transport(rigAddr(h.ID)), hook}
		})
		r.net = net
		leader := r.leader()
		others := slices.DeleteFunc(r.ids(), func(id raft.PeerID) bool { return id == leader.hostOpts.ID })
		// n4 reaches one follower only. A request takes one delay to reach the leader, and a change two to commit.
		const delay = 100 * time.Millisecond
		for _, id := range others {
			r.cut(leader.hostOpts.ID, id, transport.Link{DelayMin: delay, DelayMax: delay})
		}
		r.cut("n4", leader.hostOpts.ID, transport.Link{Cut: true})
		r.cut("n4", others[0], transport.Link{Cut: true})
		far := r.start("n4")

		<-asks
		_, err := leader.pilot.Node().ChangePeers(r.minute(), node.AddLearner(raft.Peer{ID: "n5", Addr: "n5:1"}))
		require.NoError(t, err)

		// After a transfer, the follower would wait for ten timeouts before it asks again.
		require.NoError(t, far.sync(r.within(5*leader.timeout)))
	})
}

func TestAProcessThatHearsNobodyMovesNoLeader(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		member := r.leader().pilot.Node()
		term := member.Status().Term
		for _, id := range r.ids() {
			r.net.SetLink(rigAddr(id), rigAddr("n4"), transport.Link{Cut: true})
		}
		r.start("n4")
		time.Sleep(12 * time.Second)
		require.Equal(t, term, member.Status().Term)
	})
}

func (r *rig) cut(a, b raft.PeerID, l transport.Link) {
	r.net.SetLink(rigAddr(a), rigAddr(b), l)
	r.net.SetLink(rigAddr(b), rigAddr(a), l)
}

// votes returns the number of groups in which a process votes, according to the directory group.
func (w *ward) votes(id raft.PeerID) (n int) {
	for g := range w.state(w.leader().hostOpts.ID).Groups() {
		if g.Lists(id) {
			n++
		}
	}
	return n
}

func TestRepairGoesOnWithOneLinkCut(t *testing.T) {
	slow.Test(t)
	for name, link := range map[string]transport.Link{"refused": {Cut: true}, "silent": {Drop: 1}} {
		bubble.Run(t, name, func(t *testing.T) {
			w := newWard(t, 5, 5)
			w.write()
			// No group has both processes of a zone, so each keeps a connected majority.
			_, err := w.leader().pilot.Node().TransferLeadership(w.minute(), "n1")
			require.NoError(t, err)
			w.cut("n1", "n4", link)
			time.Sleep(2 * deadAfter)
			h, err := w.up["n1"].Health(w.minute())
			require.NoError(t, err)
			require.Equal(t, 5, h.Processes["up"])
			require.Equal(t, 5, h.Groups["ok"], h)

			require.Positive(t, w.votes("n5"))
			w.kill("n5")
			w.eventually("n5 is replaced", func() bool { return w.votes("n5") == 0 })
			require.Same(t, w.up["n1"], w.leader())
			w.write()
		})
	}
}

func TestRepairReachesTheOnlyFreeProcessBehindACutLink(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWard(t, 3, 1)
		w.start("n4")
		w.awaitOrder(w.ids()...)
		s := w.replica("g0").Status()
		free := w.others(w.holders(s.Group)...)[0]
		w.cut(s.Leader.ID, free, transport.Link{Cut: true})
		victim := w.others(s.Leader.ID, free)[0]
		w.kill(victim)
		w.eventually("the dead voter is replaced", func() bool { return w.votes(victim) == 0 })
	})
}

// The leader may hand over to the drained process, and the next plan would transfer the leadership straight back.
func TestDrainReachesTheOnlyFreeProcessBehindACutLink(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		w := newWard(t, 3, 1, slowBeats)
		w.start("n4")
		w.awaitRegistered("n4")
		w.transfer("g0", "n2")
		w.cut("n2", "n4", transport.Link{Cut: true})
		w.setState("n1", notice.Drained)
		w.eventually("n1 is empty", func() bool { return w.votes("n1") == 0 })
		w.write()
	})
}

func TestNameIsReusedWithOneDirectionOfALinkCut(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, _ := newSplitRig(t, slowBeats, quickDeaths)
		r.net.SetLink(rigAddr(r.leader().hostOpts.ID), rigAddr("n5"), transport.Link{Drop: 1})
		time.Sleep(2 * deadAfter)
		r.recreateAcme()
		require.Equal(t, 7, r.routedSum("n5", "acme"))
	})
}

func TestCreateAndDeleteWithoutALinkToTheLeader(t *testing.T) {
	slow.Test(t)
	refused, silent := transport.Link{Cut: true}, transport.Link{Drop: 1}
	for name, link := range map[string]struct{ to, from transport.Link }{
		"both": {to: silent, from: silent}, "to the leader": {to: refused}, "from the leader": {from: silent},
	} {
		for _, role := range []string{"voter", "learner"} {
			bubble.Run(t, name+", "+role, func(t *testing.T) {
				r := newRig(t, 3)
				require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
				far := r.start("n4")
				r.eventually("n4 has joined", func() bool { return !far.needsLeader() })
				leader := r.leader().hostOpts.ID
				if role == "voter" {
					far = r.up[slices.DeleteFunc(r.ids(), func(id raft.PeerID) bool { return id == leader })[0]]
				}
				r.net.SetLink(rigAddr(far.hostOpts.ID), rigAddr(leader), link.to)
				r.net.SetLink(rigAddr(leader), rigAddr(far.hostOpts.ID), link.from)

				require.NoError(t, far.Create(r.within(30*time.Second), "b"))
				require.NoError(t, far.Delete(r.within(30*time.Second), "a"))

				names, err := r.up[leader].Groups(r.minute())
				require.NoError(t, err)
				require.Equal(t, []string{"b"}, names)
				require.False(t, far.needsLeader())
			})
		}
	}
}

package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/discovery"
	"github.com/jraft-go/jraft/raft"
)

// A stranger is the agent of a machine that belongs to another group of the same name. It has no
// core, and nothing that it sends is lost.

var strangerPeer = raft.Peer{ID: "stranger", Addr: "stranger:1"}

const strangerOrigin = 1

// reuseAddress adds the leader of another deployment, whose seeds include the address of one of our machines. If our
// machines resolve a name to find their seeds, that leader resolves the same name. Otherwise its seed list differs from
// ours.
func (f *fleet) reuseAddress() {
	o := discovery.Options{Expect: f.expect, Unanimous: f.seeds == nil}
	if f.seeds != nil {
		o.Terms++
	}
	victim := f.machines[f.draw.Pick(len(f.machines))]
	f.meet(o, discovery.Member{Commit: 9, Leader: strangerPeer}, []string{victim.Addr})
}

// tryBackup adds a stranger that was imported from a backup, and has the same settings as our machines. It has elected
// itself and then restarted, so it does not know that the configuration with its life ID is committed.
func (f *fleet) tryBackup(*raft.Configuration) {
	o := discovery.Options{Expect: f.expect, Unanimous: f.seeds == nil}
	f.meet(o, discovery.Member{}, f.resolve(f.present()[0]))
	f.pass(4 * election)
	f.stranger = nil
}

func (f *fleet) meet(o discovery.Options, m discovery.Member, seeds []string) {
	o.Self, o.Save = strangerPeer, func(discovery.Record) error { return nil }
	m.Configuration = raft.Configuration{
		Index: 9, Voters: []raft.Peer{strangerPeer}, Origin: strangerOrigin, Life: 2,
		Incarnations: []raft.Incarnation{{ID: strangerPeer.ID, Number: 2}},
	}
	f.stranger, _ = discovery.New(o, discovery.Record{})
	_ = f.stranger.Observe(m)
	f.runStranger(f.stranger, seeds)
}

// runStranger runs the stranger's discovery rounds until f.stranger changes.
func (f *fleet) runStranger(stranger *discovery.Agent, seeds []string) {
	if f.stranger != stranger {
		return
	}
	card, to := stranger.Begin(seeds)
	replies := map[string]discovery.Card{}
	for _, m := range f.machines {
		if card.To = m.Addr; m.pilot != nil && slices.Contains(to, m.Addr) {
			if reply, err := m.pilot.answer(card); err == nil {
				replies[m.Addr] = reply
			}
			f.sendStrangerHeartbeat(m)
		}
	}
	_, _ = stranger.End(replies)
	f.After(pause, func() { f.runStranger(stranger, seeds) })
}

// sendStrangerHeartbeat sends m a heartbeat from the stranger, as if the stranger's group had a member with the same
// ID, and checks that m does not follow it.
func (f *fleet) sendStrangerHeartbeat(m *machine) {
	if m.member == nil {
		return
	}
	m.input(func(now time.Duration) {
		m.member.Receive(now, raft.Message{
			Group: "g", From: strangerPeer.ID, To: m.ID, Term: m.situation.Term + 1,
			Body:     &message.Heartbeat{Round: 1, Addr: strangerPeer.Addr, Origin: strangerOrigin},
			Envelope: envelope.Envelope{Understands: envelope.Revision1, Revision: envelope.Revision1},
		})
	})
	f.check(m.situation.Leader != strangerPeer.ID, keepsApart, "m%d follows another group", m.index)
}

// callStranger delivers a discovery card if it is addressed to the stranger, and adds the reply to replies.
func (f *fleet) callStranger(c discovery.Card, replies map[string]discovery.Card) {
	if f.stranger != nil && c.To == strangerPeer.Addr {
		if reply, err := f.stranger.Answer(c, true); err == nil {
			replies[c.To] = reply
		}
	}
}

// checkOrigin checks I83 for each saved discovery record: no machine may adopt the origin of the stranger's group.
func (f *fleet) checkOrigin(m *machine, origin uint32) {
	f.check(origin != strangerOrigin, keepsApart, "m%d takes another group for its own", m.index)
}

// checkApplicants checks I83: the stranger must not be among the peers that a leader would add.
func (f *fleet) checkApplicants(list []raft.Peer) {
	f.check(!slices.Contains(list, strangerPeer), keepsApart, "a member of another group may join")
}

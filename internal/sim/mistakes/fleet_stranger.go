package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/discovery"
	"github.com/jraft-go/jraft/raft"
)

// This file simulates a "stranger": a machine of an unrelated group that has the same name as the group under test. The
// stranger runs only peer discovery, not Raft, and its messages are never lost.

var strangerPeer = raft.Peer{ID: "stranger", Addr: "stranger:1"}

const strangerOrigin = 1

// reuseAddress simulates a recycled IP address: the leader of an unrelated group contacts a random machine. With DNS
// discovery, the two groups even share a DNS name.
func (f *fleet) reuseAddress() {
	o := discovery.Options{Expect: f.expect, Unanimous: f.seeds == nil}
	if f.seeds != nil {
		o.Terms++
	}
	victim := f.machines[f.draw.Pick(len(f.machines))]
	f.meet(o, discovery.Record{ID: strangerPeer.ID, Dir: 1, Exists: true}, discovery.Member{Commit: 9, Leader: strangerPeer}, []string{victim.Addr})
}

// tryBackup simulates an operator who restores a backup on a test machine, but keeps the production group's peer
// discovery settings. The freshly started test machine must not join the production group.
func (f *fleet) tryBackup(*raft.Configuration) {
	o := discovery.Options{Expect: f.expect, Unanimous: f.seeds == nil}
	f.meet(o, discovery.Record{}, discovery.Member{}, f.resolve(f.present()[0]))
	f.pass(4 * election)
	f.stranger = nil
}

func (f *fleet) meet(o discovery.Options, r discovery.Record, m discovery.Member, seeds []string) {
	o.Self, o.Save = strangerPeer, func(discovery.Record) error { return nil }
	m.Configuration = raft.Configuration{
		Index: 9, Voters: []raft.Peer{strangerPeer}, Origin: strangerOrigin, Life: 2,
		Incarnations: []raft.Incarnation{{ID: strangerPeer.ID, Number: 2}},
	}
	f.stranger, _ = discovery.New(o, r)
	_ = f.stranger.Observe(m)
	f.runStranger(f.stranger, seeds)
}

// runStranger periodically sends discovery requests and heartbeats from an unrelated group to the group under test,
// until f.stranger changes.
func (f *fleet) runStranger(stranger *discovery.Agent, seeds []string) {
	if f.stranger != stranger {
		return
	}
	card, to := stranger.Begin(seeds)
	replies := map[string]discovery.Card{}
	for _, m := range f.machines {
		card.To = m.Addr
		if m.pilot != nil && slices.Contains(to, m.Addr) {
			if reply, err := m.pilot.answer(card); err == nil {
				replies[m.Addr] = reply
			}
			f.sendStrangerHeartbeat(m)
		}
	}
	_, _ = stranger.End(replies)
	f.After(pause, func() { f.runStranger(stranger, seeds) })
}

// sendStrangerHeartbeat sends m a heartbeat from the leader of an unrelated group, as if that group had a member with
// m's ID. It checks that m does not follow that leader.
func (f *fleet) sendStrangerHeartbeat(m *machine) {
	if m.member == nil {
		return
	}
	m.input(func(now time.Duration) {
		m.member.Receive(now, raft.Message{
			Group: "g", From: strangerPeer.ID, To: m.ID, Term: m.situation.Term + 1,
			Body:     &message.Heartbeat{Round: 1, Addr: strangerPeer.Addr, Origin: strangerOrigin},
			Envelope: envelope.Envelope{Understands: envelope.Newest, Revision: envelope.Newest},
		})
	})
	f.check(m.situation.Leader != strangerPeer.ID, keepsApart, "m%d follows another group", m.index)
}

// callStranger delivers discovery request c if it is addressed to the machine of an unrelated group, and records the
// reply.
func (f *fleet) callStranger(c discovery.Card, replies map[string]discovery.Card) {
	if f.stranger != nil && c.To == strangerPeer.Addr {
		if reply, err := f.stranger.Answer(c, true); err == nil {
			replies[c.To] = reply
		}
	}
}

// checkOrigin checks that m has not joined an unrelated group of the same name (invariant I83). The origin checksum
// identifies m's group.
func (f *fleet) checkOrigin(m *machine, origin uint32) {
	f.check(origin != strangerOrigin, keepsApart, "m%d takes another group for its own", m.index)
}

// checkApplicants checks that the peers that a leader is willing to add include no machine of an unrelated group
// (invariant I83).
func (f *fleet) checkApplicants(list []raft.Peer) {
	f.check(!slices.Contains(list, strangerPeer), keepsApart, "a member of another group may join")
}

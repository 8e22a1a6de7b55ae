package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// scheduleFault repeatedly injects a random fault that is specific to machines with several groups, such as one
// member's panic or a full shared log. gap is the mean time between faults.
func (s *site) scheduleFault(gap time.Duration) {
	s.first().after(s.draw.Wait(gap), func() {
		g, e := s.groups[s.draw.Pick(len(s.groups))], drawEpisode(s.draw, 40*s.election)
		if !g.firing {
			return
		}
		s.scheduleFault(gap)
		switch m := g.pickMember(&e); {
		case !m.up() || m.paused:
		case e.more < 0.15:
			s.count("a member stops")
			m.stop(e.span)
		case e.more < 0.25: // restart before the peers can notice
			m.stop(e.span / 100)
		case e.more < 0.5:
			m.host.loseData(m, &e, e.span/4)
		case e.more < 0.6:
			m.bug = panicsAtSend
		case e.more < 0.7:
			m.bug = skipsAnIndex
		case e.more < 0.8:
			m.note("disk is full")
			m.host.volume.SetSpace(int64(e.sides[0] * float64(4*g.swarm.SegmentBytes)))
			m.host.mendAfter(e.span/2, func() { m.host.volume.SetSpace(-1) })
		case e.more < 0.9:
			m.host.stick()
			m.host.mendAfter(e.span/2, m.host.unstick)
		default:
			m.host.volume.Held = true
			m.host.mendAfter(e.span/2, m.host.volume.Release)
		}
	})
}

// mendAfter calls mend after d to end a fault, unless the host has crashed or all faults have been ended by then.
func (h *host) mendAfter(d time.Duration, mend func()) {
	h.after(d, func() {
		if h.s.first().firing {
			mend()
		}
	})
}

// stick blocks the event loop that the host's members share, as a call to a blocking logger would.
func (h *host) stick() {
	h.note("shard is stuck")
	h.stuck = true
}

func (h *host) unstick() {
	h.stuck = false
	h.armTurn()
}

// loseData erases the data of either the whole host or only m, unless a group would not survive that. The erased
// members restart empty, without bootstrapping.
func (h *host) loseData(m *member, e *episode, restart time.Duration) {
	switch {
	case h.shard == nil || h.paused:
	case e.sides[0] < 0.4 && !slices.ContainsFunc(h.members, (*member).needed):
		h.s.count("a volume is lost")
		h.crash(true, restart)
		h.volume.Replace()
		for _, m := range h.members {
			m.forget()
		}
	case m.up() && h.volume.Accepts(m.disk) && !m.needed():
		m.remove(restart)
	}
}

func (m *member) needed() bool { return !m.c.survivesLossOf(m) }

// remove stops the member and deletes its data, like node.Host.Remove. The member restarts empty after the given delay.
func (m *member) remove(restart time.Duration) {
	m.host.s.count("a member is removed")
	m.stop(restart)
	m.host.volume.Remove(m.disk)
	m.forget()
}

func (m *member) forget() {
	m.note("loses its data")
	m.c.history.LostDisk(m.Member)
	m.disk.Replace(raft.Configuration{})
}

// outage is a lasting fault of one member or its host, injected into a healthy, idle cluster.
type outage struct {
	name  string
	begin func(m *member)
	// local is set if the outage affects only the member, not its host.
	local bool
	// latent is true if idle groups can't notice the outage, as with a hung disk. The simulator then sends writes at
	// once.
	latent bool
}

var (
	powerLoss = outage{name: "power loss", begin: func(m *member) { m.host.crash(true, never) }}
	hungDisk  = outage{
		name: "hung disk", latent: true, begin: func(m *member) { m.host.volume.Held = true },
	}
	silentStop = outage{name: "silent stop", local: true, begin: func(m *member) { m.stop(never) }}

	outages = []outage{
		powerLoss, hungDisk, silentStop,
		{name: "kill", begin: func(m *member) {
			m.host.crash(false, never)
			for _, i := range m.c.others(m.Index) {
				m.host.livenessLinks[i].disconnect()
			}
		}},
		{name: "pause", begin: func(m *member) { m.host.pause(never) }},
		{name: "mute", begin: func(m *member) {
			m.host.s.loses = func(msg *raft.Message) bool { return msg.From == m.ID }
		}},
		{name: "deaf", begin: func(m *member) {
			m.host.s.loses = func(msg *raft.Message) bool { return msg.To == m.ID }
		}},
		{name: "no entries", latent: true, begin: func(m *member) {
			m.host.s.loses = func(msg *raft.Message) bool {
				return (msg.From == m.ID || msg.To == m.ID) && msg.Body.Bulk()
			}
		}},
		{name: "stuck shard", latent: true, begin: func(m *member) { m.host.stick() }},
		{name: "stuck state machine", local: true, latent: true, begin: (*member).hang},
		{name: "panic", local: true, latent: true, begin: func(m *member) { m.bug = panicsAtSend }},
		{name: "bad write", local: true, latent: true, begin: func(m *member) { m.bug = skipsAnIndex }},
	}
)

// injectOutage injects fault o on a member of g, usually the leader. It checks that every group that still has a quorum
// keeps serving clients. It then repairs the fault, and checks that all members catch up.
func (s *site) injectOutage(o outage, g *Cluster) {
	// A group has no leader for a moment while a voter of higher priority takes over.
	s.await("I33 convergence", 2, s.groups, func(g *Cluster) string {
		if g.leader() == nil {
			return "nobody leads"
		}
		return ""
	})
	m, group := g.leader(), g.group()
	if u := s.draw.Unit(); s.draw.Chance(0.3) {
		m = group[swarm.Scale(u, len(group))]
	}
	terms := s.terms()
	bestLed := slices.DeleteFunc(slices.Clone(s.groups), func(g *Cluster) bool {
		return !g.bestLeads()
	})
	s.begin(o, m)
	if !o.latent {
		s.settle()
	}
	for _, g := range s.able() {
		s.serves(g)
	}
	s.checkVerdicts()
	if o.local {
		s.checkSpared(terms, bestLed, g)
	}
	s.repair()
	s.settle()
}

func (s *site) begin(o outage, m *member) {
	m.note("OUTAGE " + o.name)
	s.count("outage: " + o.name)
	s.out = m.host.members
	if o.local {
		s.out = []*member{m}
	}
	o.begin(m)
	for _, m := range s.out {
		if o.latent {
			m.c.writeOne(m.c.leader())
		}
	}
}

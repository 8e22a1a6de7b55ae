package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/core/liveness"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
)

// disconnect notifies the link's receiver that the connection has closed. The notification arrives after all earlier
// messages, and is lost if the link is partitioned.
func (l *link) disconnect() {
	wait := swarm.Exponential(l.draw.Unit(), l.c.swarm.LinkDelay)
	if l.isCut(control) {
		return
	}
	at := max(l.c.now+min(wait, 8*l.c.swarm.LinkDelay), l.lastAt[control], l.lastAt[bulk])
	from, to := l.c.members[l.from], l.c.members[l.to]
	l.c.after(at-l.c.now, func() {
		if to.host != nil && !l.isCut(control) {
			to.host.streamEnded(from, (*liveness.Table).StreamBroken, decide.StreamBroken)
			return
		}
		if !to.up() || l.isCut(control) {
			return
		}
		to.after(0, func() {
			l.c.report.Membership.Breaks++
			leader := to.Status.Leader == from.ID
			to.note("broken", uint64(from.Index), record.Bit(leader))
			l.c.report.Membership.Suspicions += int(record.Bit(leader))
			to.Disconnected()
			to.streamEvent(decide.StreamBroken, from)
		})
	})
}

// reset ends the connection of a link whose sender is still running, as a proxy might. Nothing gets through until the
// sender has connected again.
func (l *link) reset(reconnect time.Duration) {
	from, to := l.c.members[l.from], l.c.members[l.to]
	l.c.after(reconnect, l.c.cut([]int{l.from}, []int{l.to}))
	to.after(max(l.lastAt[control], l.lastAt[bulk], l.c.now)-l.c.now+1, func() {
		if to.host != nil {
			to.host.streamEnded(from, (*liveness.Table).StreamReset, decide.StreamReset)
		} else if to.up() {
			to.note("reset", uint64(from.Index))
			to.streamEvent(decide.StreamReset, from)
		}
	})
}

// disconnectPeers ends the connections of a dead process, as its operating system would. After a
// loss of power nobody does that, and the peers notice nothing.
func (m *member) disconnectPeers(power bool) {
	w := &m.c.swarm
	closes := m.c.fire(swarm.Noticed, m.Index, m.draw.Chance(w.Rate[swarm.Noticed]) && !power)
	for _, i := range m.c.others(m.Index) {
		if l := m.c.links[m.Index*len(m.c.members)+i]; closes {
			l.disconnect()
		}
	}
}

// breakSome ends connections between healthy processes: a few, all from one member, or all in the cluster.
func (c *Cluster) breakSome(e *episode) {
	from := c.pickMember(e).Index
	for n, l := range c.links {
		switch {
		case l.from == l.to:
		case e.more >= 0.7 && e.more < 0.8 && l.from == from:
			l.reset(time.Duration(e.sides[l.to] * float64(c.swarm.Election)))
		case e.more < 0.5 && l.from == from && e.sides[l.to] < 0.5,
			e.more >= 0.5 && e.more < 0.8 && l.from == from, e.more >= 0.95,
			e.more >= 0.8 && e.sides[n%len(e.sides)] < 0.3:
			l.disconnect()
		}
	}
}

package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// site is a set of simulated machines shared by several Raft groups. Each group is a separate [Cluster], whose i-th
// member runs on the i-th machine.
type site struct {
	*timeline
	seed     uint64
	draw     *swarm.Stream
	election time.Duration
	hosts    []*host
	groups   []*Cluster
	counts   map[string]int
	// memory is Config.HostMemory.
	memory int

	// out lists the members that an outage has hit.
	out []*member
	// loses, if set, decides which messages and Host heartbeats are lost. Scripts may set it.
	loses func(*raft.Message) bool
}

// hosts runs the last phase of a simulation, in which several new Raft groups share the same machines, as with
// node.Host.
func (c *Cluster) hosts() {
	before, w := c.now, swarm.DrawHosts(c.Seed)
	s := c.newSite(&w)
	for _, g := range s.groups {
		g.start()
	}
	s.scheduleFault(w.Gap)
	if w.Fills {
		s.fill()
	}
	if g := s.groups[len(s.groups)-1]; s.draw.Chance(0.4) {
		s.trickle(g)
	}
	s.elapse(s.first().swarm.Length)
	s.heal()
	g := s.groups[s.draw.Pick(len(s.groups))]
	if s.draw.Chance(0.2) {
		s.compares(g)
	}
	// Sometimes write at a low rate before injecting the outage. A leader sends heartbeats less often under such light
	// load, and must still handle the outage.
	if s.draw.Chance(0.4) {
		s.checkSparseWrites(g, 10)
	}
	s.injectOutage(outages[s.draw.Pick(len(outages))], g)
	s.end(c.Finish)
	c.now += before
}

// newSite creates and boots machines that each run several Raft groups. It resets virtual time to 0, so that this part
// of a simulation can be replayed on its own.
func (c *Cluster) newSite(w *swarm.Hosts) *site {
	c.queue, c.now, c.report.Hosts = eventQueue{}, 0, map[string]int{}
	s := &site{
		timeline: c.timeline, seed: c.Seed, draw: swarm.NewStream(c.Seed, 9099),
		election: w.Groups[0].Election, counts: c.report.Hosts, memory: c.HostMemory,
	}
	machines := w.Groups[0].Machines()
	for i := range machines {
		s.hosts = append(s.hosts, newHost(s, i, machines))
	}
	for i := range w.Groups {
		g := newCluster(Config{
			Seed: swarm.GroupSeed(c.Seed, i), Swarm: &w.Groups[i], Trials: c.Trials, RememberCommit: c.RememberCommit, FollowerCommit: c.FollowerCommit,
		}, c.timeline)
		g.SlowAfter = c.SlowAfter
		g.site, s.groups = s, append(s.groups, g)
		g.build()
	}
	for from, h := range s.hosts {
		for to := range machines {
			l := newLink(s.first(), from, to)
			l.betweenHosts, l.draw = true, swarm.NewStream(c.Seed, 9300+uint64(from*16+to))
			h.livenessLinks = append(h.livenessLinks, l)
		}
		h.sleepless = w.Sleepless>>from&1 == 1
		h.boot()
	}
	s.watchSleepers()
	return s
}

// first returns the first Raft group. The hosts use that group's parameters and fault injection for shared resources,
// such as the links between hosts.
func (s *site) first() *Cluster { return s.groups[0] }

func (s *site) count(what string) { s.counts[what]++ }

func (s *site) elapse(d time.Duration) { s.first().runUntil(s.now + d) }

// fill keeps writing large commands to the first group, to fill the segments of the log that all groups share. It stops
// when the clients stop.
func (s *site) fill() {
	g := s.first()
	if !g.serving {
		return
	}
	if l := g.leader(); l != nil {
		g.writeTo(l, commands{n: 2, bytes: g.swarm.SegmentBytes * 3 / 4})
	}
	g.after(s.draw.Wait(s.election), s.fill)
}

// heal ends all faults. Without any client request, each group must then catch up and become quiescent, which means
// that it stops its heartbeats.
func (s *site) heal() {
	for _, g := range s.groups {
		g.endFaults()
		g.swarm.Leases.Work = 0
	}
	if h := s.hosts[s.draw.Pick(len(s.hosts))]; s.draw.Chance(0.3) {
		s.healWithout(h)
	}
	s.repair()
	s.elapse(s.first().inFlightTime() - s.first().swarm.RestartTime)
	s.settle()
}

// healWithout tests recovery while host h is down. It repairs all faults, and powers off h. Every group that has a
// quorum without h must then catch up and become quiescent.
func (s *site) healWithout(h *host) {
	s.repair()
	able := slices.DeleteFunc(slices.Clone(s.groups), func(g *Cluster) bool {
		m := g.members[h.index]
		return !g.survivesLossOf(m) || !g.worksWithout(m)
	})
	s.begin(powerLoss, h.timekeeper())
	s.elapse(s.first().inFlightTime())
	s.awaitSleep(able)
}

// repair makes all machines, links and members work.
func (s *site) repair() {
	s.out, s.loses = nil, nil
	for _, h := range s.hosts {
		h.boot()
		h.resume()
		h.unstick()
		h.volume.SetSpace(-1)
		h.volume.Release()
		for _, m := range h.members {
			// Clear any injected bug. Also cancel the application's leader-only task: renewing its lease would keep the
			// group from going idle.
			m.bug = noBug
			if m.up() && m.levels.WantsTenure {
				m.levels.WantsTenure = false
				m.arrived()
			}
		}
	}
	for _, g := range s.groups {
		g.repair()
	}
}

// end runs the final checks on each group: it must serve a write and a read, and its members' logs and states must be
// equal.
func (s *site) end(finish func(*Cluster)) {
	for _, g := range s.groups {
		s.serves(g)
	}
	for _, g := range s.groups {
		s.await("I21 one outcome", noticeTimeouts, []*Cluster{g}, unanswered)
		g.await("all members agree and nothing is pending", g.allAgree, s.now+g.convergenceBound())
		g.checkEnd()
		if finish != nil {
			finish(g)
		}
		s.counts["a write"] += g.history.Writes
		s.counts["a read"] += g.history.Reads
		s.counts["a read that its question confirms"] += g.history.ReadsAtOnce
		s.counts["a read under a lease"] += g.report.Leases.Local
		s.counts["a change of the membership"] += g.report.Membership.Done
		s.counts["a transfer"] += g.report.Membership.Transferred
		s.counts["an install"] += g.report.Snapshots.Installs
		s.counts["a backup is restored"] += len(g.history.Restored())
		s.counts["a start without state"] += g.report.Snapshots.Lacking
		s.counts["a batch"] += g.report.Batches.Applied
		s.counts["a tuning"] += g.report.Fired[swarm.Tune]
	}
	for _, h := range s.hosts {
		h.volume.Reclaim()
		h.volume.CheckSize()
	}
	s.hosts[s.draw.Pick(len(s.hosts))].volume.Audit()
}

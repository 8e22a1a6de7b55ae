package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/raft"
)

// These constants name the invariants for groups that share machines; see docs/internals/INVARIANTS.md.
const (
	livenessProvesNothing = "I90 nothing rests on a beat"
	noFalseSleep          = "I91 no sleep without a leader"
	catchesUp             = "I92 a group recovers without a call"
	fallsSilent           = "I93 an idle group falls silent"
	failsAlone            = "I94 a group fails alone"
	sleepingVerdict       = "I95 the verdict on a sleeping group is true"
)

// noticeTimeouts is how many election timeouts a member may take to notice a change on another host, such as a crash.
const noticeTimeouts = 12

// noteAlone sets m.heardAt, the time of the last contact with the group, to now if m is the only voter. A sole voter
// needs no messages to confirm a read or a lease.
func (m *member) noteAlone() {
	if checkers.Quorum(&m.Status.Configuration, func(id raft.PeerID) bool { return id == m.ID }) {
		m.heardAt = m.c.now
	}
}

// checkConfirmed checks that a member serves a read without a lease only if it has received a message from its own
// group since the read began. Heartbeats between hosts are not enough (invariant I90).
func (m *member) checkConfirmed(o *op, lease bool) {
	if m.host == nil || lease {
		return
	}
	m.noteAlone()
	m.c.check(m.heardAt >= o.Start, livenessProvesNothing,
		"m%d of %s serves read %d, and has not heard its group since", m.Index, m.label, o.Serial)
}

// checkLease checks that a member's lease ends within an election timeout of the last message from its own group.
// Heartbeats between hosts must not extend it (invariant I90).
func (m *member) checkLease() {
	m.noteAlone()
	if m.c.now-m.heardAt > m.c.swarm.Election {
		m.c.check(!m.holdsLease(), livenessProvesNothing,
			"m%d of %s has a lease, and last heard its group at %v", m.Index, m.label, m.heardAt)
	}
}

// lastHeartbeat is the newest process-level heartbeat that a host has received from another host.
type lastHeartbeat struct {
	message.HostHeartbeat
	// goodUntil is when this host may begin to suspect the heartbeat's sender. It is 0 if the sender reported that it
	// is stalled or can't hear this host.
	goodUntil time.Duration
	// ghostUntil ends a grace period in which this host may wrongly suspect the peer. The period starts when a
	// heartbeat from before the peer's last crash arrives late, because that confuses the failure detector.
	ghostUntil time.Duration
}

// noteHeartbeat records a host-to-host heartbeat for the invariant checkers. It counts as leader contact for followers
// that use the sender's host heartbeats in place of Raft heartbeats.
func (h *host) noteHeartbeat(from *member, b *message.HostHeartbeat) {
	good := b.Hears == h.liveness.Self().Run && !b.Stalled
	h.note("host beat", uint64(from.Index), record.Bit(good), uint64(b.Digest))
	if last := h.heard[from.ID]; b.Run == last.Run && b.Seq <= last.Seq {
		return
	}
	next := lastHeartbeat{HostHeartbeat: *b, ghostUntil: h.heard[from.ID].ghostUntil}
	if t := from.host.liveness; t == nil || t.Self().Run != b.Run {
		next.ghostUntil = h.s.now + 2*h.s.election
	} else if good && !from.c.history.Excuse(checkers.LateBeat, h.s.now < next.ghostUntil) {
		next.goodUntil = h.s.now + from.c.swarm.Limits.SuspicionTimeout*9/10
	}
	h.heard[from.ID] = next
	for _, m := range h.members {
		if m.Status.LeaderLive && m.Status.Leader == from.ID {
			m.c.history.HearsHost(m.Member)
		}
	}
}

// noteLink tells the checkers that follower m may start an election, if its leader was deposed or the heartbeats from
// the leader's host have failed.
func (m *member) noteLink() {
	last, beats := m.host.heard[m.Status.Leader]
	if beats && (m.c.now >= last.goodUntil || !m.followsLeader()) {
		m.Disconnected()
	}
}

// followsLeader reports whether the leader that the member knows is the group's newest one.
func (m *member) followsLeader() bool {
	l := m.c.leader()
	return l != nil && l.ID == m.Status.Leader && l.Status.Term == m.Status.Term
}

// watchSleepers checks, once per election timeout, that a quiescent member wakes up soon after its leader has stopped
// or been replaced (invariant I91). That must hold under all faults.
func (s *site) watchSleepers() {
	for _, h := range s.hosts {
		for _, m := range h.members {
			if m.c.serving && m.defersRound() {
				s.count("rest amid faults")
			}
			m.checkLease()
			if !m.followsStaleLeader() {
				m.misledFor = 0
				continue
			}
			m.misledFor++
			m.c.check(m.misledFor <= noticeTimeouts, noFalseSleep, "m%d of %s has slept for %d election "+
				"timeouts on a leader that does not lead%s", m.Index, m.label, noticeTimeouts, m.c.summary())
		}
	}
	s.first().after(s.election, s.watchSleepers)
}

// followsStaleLeader reports whether a quiescent member still believes in a leader that has stopped or been replaced.
// That includes a deposed leader that believes it still leads.
func (m *member) followsStaleLeader() bool {
	return m.up() && m.host.runs() && m.Status.Leader != "" && m.idle() && !m.followsLeader()
}

// idle reports whether the member has suspended its usual election or heartbeat timer, as in a quiescent group. Such a
// member would not soon notice a lost leader or quorum on its own.
func (m *member) idle() bool {
	return m.Status.Asleep || m.Status.LeaderLive ||
		m.machine.Deadline()-m.clock() > noticeTimeouts*m.c.swarm.Election
}

// works reports whether the member is running and not part of the injected outage. Call it only after random fault
// injection has ended.
func (m *member) works() bool { return m.up() && !m.out() }

func (m *member) out() bool { return slices.Contains(m.host.s.out, m) }

// working returns the members of the newest committed configuration that no outage has hit.
func (s *site) working(g *Cluster) []*member {
	return slices.DeleteFunc(slices.Clone(g.members), func(m *member) bool {
		_, member := g.history.Members().Peer(m.ID)
		return !member || m.out()
	})
}

// able returns the groups that should stay available during the injected outage.
func (s *site) able() []*Cluster {
	return slices.DeleteFunc(slices.Clone(s.groups), func(g *Cluster) bool {
		return slices.ContainsFunc(s.out, func(m *member) bool {
			return m.c == g && !g.worksWithout(m)
		})
	})
}

// await runs the simulation until wrong(g), which describes any problem of group g, returns "" for all groups. After
// the given number of election timeouts, it fails the run with the named invariant.
func (s *site) await(
	invariant string, timeouts int, groups []*Cluster, wrong func(*Cluster) string,
) {
	limit := time.Duration(timeouts) * s.election
	for deadline := s.now + limit; ; s.elapse(s.election / 2) {
		at := slices.IndexFunc(groups, func(g *Cluster) bool { return wrong(g) != "" })
		if at < 0 {
			return
		}
		if g := groups[at]; s.now >= deadline {
			g.endIfStateWithheld(false)
			g.check(false, invariant, "%s after %v: %s%s", g.swarm.Limits.Group, limit, wrong(g),
				g.summary())
		}
	}
}

// settle checks that every group with a working quorum catches up, becomes quiescent, and reports its health correctly,
// all without any client request (invariants I92, I93 and I95).
func (s *site) settle() {
	s.awaitSleep(s.able())
	s.checkVerdicts()
}

func (s *site) awaitSleep(groups []*Cluster) {
	s.await(catchesUp, 3*noticeTimeouts, groups, s.lags)
	s.await(fallsSilent, 3*noticeTimeouts, groups, func(g *Cluster) string {
		return cmp.Or(s.lags(g), s.staysAwake(g))
	})
}

// lags returns "" if all healthy members of g have caught up with one leader. Otherwise it describes the problem.
func (s *site) lags(g *Cluster) string {
	l, commit := g.leader(), g.history.Commit()
	if l == nil || !l.works() || l.Status.Last.Index != commit {
		return "no leader commits its log"
	}
	for _, m := range s.working(g) {
		if !m.up() || m.Status.Term != l.Status.Term || m.Status.Leader != l.ID ||
			m.Status.Applied != commit || m.Durable.Last() != commit {
			return fmt.Sprintf("m%d lags", m.Index)
		}
		if k := g.history.Members(); k.IsVoter(m.ID) && checkers.Listed(k, m.ID) != m.Status.Incarnation {
			return fmt.Sprintf("the vote of m%d does not count", m.Index)
		}
	}
	return ""
}

// staysAwake returns why g is not yet quiescent, for example because a member has recently sent a message. It returns
// "" if g is quiescent, or if one of its hosts does not support quiescence.
func (s *site) staysAwake(g *Cluster) string {
	sleepless := func(m *member) bool { return m.host.sleepless }
	if g.history.Excuse(checkers.NoSleep, slices.ContainsFunc(g.group(), sleepless)) {
		s.count("a group can't sleep")
		return ""
	}
	// On a host without quiescence, a voter that has missed its own removal keeps requesting votes. The group must
	// reply, so allow it to send messages.
	asked := slices.ContainsFunc(g.members, func(m *member) bool {
		return m.host.sleepless && m.Status.Configuration.IsVoter(m.ID)
	})
	for _, m := range s.working(g) {
		if s.now-m.sentAt < 2*s.election && !g.history.Excuse(checkers.NoSleep, asked) {
			return fmt.Sprintf("m%d sent a message at %v", m.Index, m.sentAt)
		}
		if !m.Status.Asleep {
			return fmt.Sprintf("m%d is awake", m.Index)
		}
		if slices.ContainsFunc(m.Status.Peers, func(p core.PeerStatus) bool {
			return p.State != "replicate" && len(s.out) == 0
		}) {
			return fmt.Sprintf("m%d sleeps, and awaits the answer to a probe", m.Index)
		}
		// A quiescent member must have no timer set, unless it is a leader waiting to hand over to a higher-priority
		// voter. The leader does not wait for a voter that was slow, because a sleeping group measures no speeds.
		yields := m == g.leader() && !g.bestLeads(m.machine.Facts().Seen.WasSlow...)
		if at := m.machine.Deadline(); len(s.out) == 0 && (at != core.Never) != yields {
			return fmt.Sprintf("the next turn of m%d is due in %v", m.Index, at-m.clock())
		}
	}
	return ""
}

// checkVerdicts waits, without any client request, until the health reports are correct (invariant I95). Each leader
// must list exactly the faulty members as unhealthy, and say correctly whether the group can commit.
func (s *site) checkVerdicts() {
	able := s.able()
	s.await(sleepingVerdict, noticeTimeouts, s.groups, func(g *Cluster) string {
		for _, judge := range s.working(g) {
			v := judge.verdict()
			if (slices.Contains(able, g) && misjudges(judge, &v)) || (v.CanCommit && !s.stores(g)) {
				return fmt.Sprintf("m%d says %+v", judge.Index, v)
			}
		}
		return ""
	})
}

// misjudges reports whether a member's health report v is wrong. The member must be healthy, and its group must have a
// quorum.
func misjudges(judge *member, v *health.Verdict) bool {
	if !v.Leads {
		return !v.Healthy(judge.ID)
	}
	return !v.CanCommit || slices.ContainsFunc(judge.c.group(), func(m *member) bool {
		return v.Healthy(m.ID) != m.works()
	})
}

// stores reports whether a quorum of g can write entries to its logs. A member whose only fault is a hung state machine
// still counts.
func (s *site) stores(g *Cluster) bool {
	return checkers.Quorum(g.history.Members(), func(id raft.PeerID) bool {
		return g.member(id).works() || g.member(id).hung
	})
}

// serves checks that group g acknowledges a write and serves a read, each at a random healthy member.
func (s *site) serves(g *Cluster) {
	working, deadline := s.working(g), s.now+3*noticeTimeouts*s.election
	calls := []func(*member) *op{
		g.writeOne, func(m *member) *op { return g.readIn(g.drawMode(s.draw), nil, m, 0) },
	}
	// Randomize the order, to test that both a read and a write can wake a quiescent group.
	if s.draw.Chance(0.5) {
		slices.Reverse(calls)
	}
	for _, call := range calls {
		m := working[s.draw.Pick(len(working))]
		g.retryUntilAcked(fmt.Sprintf("m%d of %s serves a call", m.Index, m.label), deadline,
			func() *op { return call(m) })
	}
}

// compares asks a random member of a quiescent group to verify that all replicas have the same state. The verification
// must finish, and find no difference.
func (s *site) compares(g *Cluster) {
	working, after := s.working(g), g.history.Commit()
	m := working[s.draw.Pick(len(working))]
	m.levels.Verifying.After = after
	m.arrived()
	s.await(catchesUp, 3*noticeTimeouts, []*Cluster{g}, func(*Cluster) string {
		if g.history.Members().Verification.Index <= after {
			return fmt.Sprintf("m%d waits for a comparison of the states", m.Index)
		}
		return ""
	})
	v := g.history.Members().Verification
	g.check(len(v.Agreed) > 0 && len(v.Diverged)+len(v.Disputed) == 0, "I30 replicas agree",
		"%s compares equal states, and finds %+v", g.swarm.Limits.Group, v)
	s.settle()
}

// unanswered describes the first client operation in g that has no answer yet, or returns "" if there is none. Even a
// member that was removed from the group must answer, with an error if necessary.
func unanswered(g *Cluster) string {
	for _, o := range g.ops {
		if o.Fate == checkers.Open {
			return fmt.Sprintf("m%d has not answered operation %d", o.m.Index, o.Serial)
		}
	}
	return ""
}

// terms returns the highest term of each group.
func (s *site) terms() []raft.Term {
	terms := make([]raft.Term, len(s.groups))
	for i, g := range s.groups {
		for _, m := range s.working(g) {
			terms[i] = max(terms[i], m.Status.Term)
		}
	}
	return terms
}

// checkSpared checks that a failure in one group has caused no election in another (invariant I94). It checks only
// groups led by their highest-priority voter (bestLed), because other leaders may hand over at any time.
func (s *site) checkSpared(before []raft.Term, bestLed []*Cluster, failed *Cluster) {
	for i, term := range s.terms() {
		g := s.groups[i]
		g.check(g == failed || term == before[i] ||
			g.history.Excuse(checkers.SlowHandover, !slices.Contains(bestLed, g)), failsAlone,
			"%s moves from term %d to %d", g.swarm.Limits.Group, before[i], term)
	}
}

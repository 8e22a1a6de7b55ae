package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// truthfulVerdict names invariant I50: a member's health report must correctly say whether writes succeed, and which
// members have broken links, disks or state machines. The report may be out of date only briefly.
const truthfulVerdict = "I50 the verdict on health is true"

// verdict returns a running member's current health report, as an operator would see it.
func (m *member) verdict() health.Verdict {
	facts := m.machine.Facts()
	if m.host != nil {
		facts.Age = m.clock() - m.turnAt
	}
	return health.Judge(&facts)
}

// verdictDelay returns how long a member's health report may take to reflect a fault or a recovery.
func (c *Cluster) verdictDelay() time.Duration {
	return (health.Patience+4)*c.swarm.Election + 20*c.roundTime()
}

// claim identifies a possible error in a health report: the kind of error, such as an overlooked fault, and the member
// that it concerns.
type claim struct {
	what  string
	about raft.PeerID
}

// dispute fails the simulation if the leader's health report stays wrong in the same way for longer than verdictDelay.
// Brief errors are allowed, because reports lag behind reality.
func (c *Cluster) dispute(k claim, wrong bool, v *health.Verdict) {
	since, disputed := c.disputed[k]
	switch {
	case !wrong:
		delete(c.disputed, k)
	case !disputed:
		c.disputed[k] = c.now
	default:
		c.check(c.history.Excuse(checkers.LateVerdict, c.now-since <= c.verdictDelay()), truthfulVerdict,
			"for %v the verdict %s %s: %+v", c.now-since, k.what, k.about, *v)
	}
}

// checkVerdict checks that leader l's health report lists the faulty members, and correctly predicts whether a test
// write succeeds. A committed but unanswered write is tolerated if the report says that l is slow to apply entries.
func (c *Cluster) checkVerdict(l *member, fate checkers.Fate, applies bool) {
	if l != c.leader() {
		clear(c.disputed)
		return
	}
	v, acked := l.verdict(), fate == checkers.Acked
	behind := func(f health.Finding) bool { return f.Member == l.ID && f.Kind == health.Behind }
	late := fate == checkers.Placed && applies && l.Status.Committed == l.Status.Last.Index &&
		slices.ContainsFunc(v.Problems, behind)
	c.dispute(claim{"is green while writes fail at", l.ID}, v.CanCommit && !acked && !late, &v)
	c.dispute(claim{"is red while writes succeed at", l.ID}, !v.CanCommit && acked, &v)
	conf := &l.Status.Configuration
	working := 0
	for _, p := range conf.Members() {
		m := c.member(p.ID)
		broken := !m.Hostile && c.brokenFor(l, m)
		passes := !blames(&v, p.ID) && !slices.Contains(v.Unconfirmed, p.ID)
		c.dispute(claim{"misses the fault of", p.ID}, acked && broken && passes, &v)
		if !broken && conf.IsVoter(p.ID) {
			working++
		}
	}
	// The health report must not overstate how many more voter failures the group can survive. Restart the grace period
	// whenever the number of working voters changes, so that the leader has time to notice.
	tooMany := v.Spare > 0 && working-v.Spare <= len(conf.Voters)/2
	for n := range len(c.members) + 1 {
		c.dispute(claim{fmt.Sprintf("has too many voters to spare, with %d working, at", n), l.ID},
			tooMany && n == working, &v)
	}
}

// brokenFor reports whether member m has a persistent fault that leader l is able to detect.
func (c *Cluster) brokenFor(l, m *member) bool {
	n := len(c.members)
	out, in := c.links[l.Index*n+m.Index], c.links[m.Index*n+l.Index]
	reports := m == l || !c.swarm.Limits.Foreign
	return !m.up() || m.disk.Held || out.dead[control] || out.dead[bulk] || in.dead[control] ||
		(reports && (m.hung || in.dead[bulk]))
}

func blames(v *health.Verdict, id raft.PeerID) bool {
	return slices.ContainsFunc(v.Problems, func(f health.Finding) bool {
		// Don't count health.Mismatched, which says that the peer belongs to another group. Package checkers verifies
		// that kind of problem separately.
		return f.Member == id && f.Kind != health.Mismatched
	})
}

// checkGreen checks that soon after all faults are repaired, no member's health report lists a problem.
func (c *Cluster) checkGreen() {
	for deadline := c.now + c.verdictDelay(); ; c.runUntil(c.now + c.swarm.Heartbeat) {
		at := slices.IndexFunc(c.group(), c.seesRed)
		if at < 0 {
			return
		}
		m := c.group()[at]
		c.check(c.now < deadline, truthfulVerdict, "all is well, but m%d says %+v", m.Index, m.verdict())
	}
}

func (c *Cluster) seesRed(judge *member) bool {
	v := judge.verdict()
	return (v.Leads && !v.CanCommit) || slices.ContainsFunc(c.group(), func(m *member) bool {
		return blames(&v, m.ID) || slices.Contains(v.Unconfirmed, m.ID)
	})
}

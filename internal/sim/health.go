package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// truthfulVerdict is I50, which compares the health verdict with what the simulator knows: which writes are
// acknowledged, and which links, disks and state machines are broken. A verdict may be late, but not for long.
const truthfulVerdict = "I50 the verdict on health is true"

// verdict returns what a running member would tell an operator now.
func (m *member) verdict() health.Verdict {
	facts := m.machine.Facts()
	if m.host != nil {
		facts.Age = m.clock() - m.turnAt
	}
	return health.Judge(&facts)
}

// verdictDelay returns how long a health verdict may stay wrong.
func (c *Cluster) verdictDelay() time.Duration {
	return (health.Patience+4)*c.swarm.Election + 20*c.roundTime()
}

// claim is one statement of a health verdict about one member.
type claim struct {
	what  string
	about raft.PeerID
}

// dispute fails the run if a claim has been wrong at every check for longer than verdictDelay.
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

// checkVerdict checks the leader's health verdict after each write in the degraded phase. A leader that is still
// applying older entries answers late, and its verdict must say that it is behind.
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
	// The leader needs time to notice each further fault, even a fault that follows a recovery. So there is a separate
	// claim for each number of working voters.
	tooMany := v.Spare > 0 && working-v.Spare <= len(conf.Voters)/2
	for n := range len(c.members) + 1 {
		c.dispute(claim{fmt.Sprintf("has too many voters to spare, with %d working, at", n), l.ID},
			tooMany && n == working, &v)
	}
}

// brokenFor reports whether a member has a lasting fault that its leader can know of.
func (c *Cluster) brokenFor(l, m *member) bool {
	n := len(c.members)
	out, in := c.links[l.Index*n+m.Index], c.links[m.Index*n+l.Index]
	reports := m == l || !m.reportsNothing && !l.reportsNothing
	return !m.up() || m.disk.Held || out.dead[control] || out.dead[bulk] || in.dead[control] ||
		reports && (m.hung || in.dead[bulk])
}

func blames(v *health.Verdict, id raft.PeerID) bool {
	return slices.ContainsFunc(v.Problems, func(f health.Finding) bool {
		return f.Member == id && f.Kind != health.Mismatched // Mismatched is about other groups; see I40
	})
}

// checkGreen requires that, soon after healing, no member's health verdict reports a problem.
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
	return v.Leads && !v.CanCommit || slices.ContainsFunc(c.group(), func(m *member) bool {
		return blames(&v, m.ID) || slices.Contains(v.Unconfirmed, m.ID)
	})
}

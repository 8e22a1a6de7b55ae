package sim

import (
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// Heartbeats arrive everywhere, and entries nowhere. The verdict turns red although nobody writes,
// and stays so while writes fail (I50).
func TestScenarioNoStreamForEntries(t *testing.T) {
	playIn(t, roomy(3, 0), func(c *Cluster) {
		l := c.elect()
		c.checkGreen()
		for _, link := range c.links {
			link.dead[bulk] = link.from != link.to
			link.dead[control] = link.from != l.Index && link.to != l.Index
		}
		c.elapse(c.verdictDelay())
		v := l.verdict()
		c.check(v.Leads && !v.CanCommit && v.Spare == 0, truthfulVerdict, "it is %+v", v)
		for range 12 {
			c.tryWrite()
		}
	})
}

// Each lasting fault of a follower costs one of two spare voters, and is blamed on it alone (I50).
func TestScenarioVerdictNamesTheFault(t *testing.T) {
	slow.Test(t)
	kill := func(c *Cluster, from, to *member, in lane) {
		c.links[from.Index*len(c.members)+to.Index].dead[in] = true
	}
	for name, test := range map[string]struct {
		fault func(c *Cluster, l, m *member)
		kind  string
	}{
		"replies":  {func(c *Cluster, l, m *member) { kill(c, m, l, control) }, health.Silent},
		"entries":  {func(c *Cluster, l, m *member) { kill(c, l, m, bulk) }, health.Unreachable},
		"commands": {func(c *Cluster, l, m *member) { kill(c, m, l, bulk) }, health.Unreachable},
		"disk": {func(c *Cluster, l, m *member) { m.disk.Held = true; c.writeOne(l) },
			health.Stalled},
		"apply": {func(c *Cluster, l, m *member) { m.hang(); c.writeOne(l) }, health.Stalled},
	} {
		t.Run(name, func(t *testing.T) {
			playIn(t, roomy(5, 0), func(c *Cluster) {
				l := c.elect()
				c.checkGreen()
				c.check(l.verdict().Spare == 2, truthfulVerdict, "at first it is %+v", l.verdict())
				m := c.but(l)[0]
				test.fault(c, l, m)
				c.elapse(c.verdictDelay())
				v := l.verdict()
				c.check(v.CanCommit && v.Spare == 1 && len(v.Problems) == 1 && blames(&v, m.ID) &&
					v.Problems[0].Kind == test.kind, truthfulVerdict, "it is %+v", v)
			})
		})
	}
}

// The leader's clock jumps ten years ahead. Then all clocks do, and are corrected (I51).
func TestScenarioClocksYearsAhead(t *testing.T) {
	const jump = 10 * 365 * 24 * time.Hour
	playIn(t, roomy(3, 0), func(c *Cluster) {
		l := c.elect()
		c.checkGreen()
		for _, m := range append([]*member{l}, c.but(l)...) {
			m.ahead += jump
			c.tryWrite()
		}
		for _, m := range c.members {
			m.ahead -= jump
		}
		c.elapse(c.swarm.Election)
		c.checkTimeMoves()
		w := l.verdict().Warnings
		c.check(len(w) > 0 && w[len(w)-1].Kind == health.TimeAhead, groupTime, "the warnings are %v", w)
	})
}

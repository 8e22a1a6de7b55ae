package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// A voter is away while the operator changes the others at random. Then the removed machines and
// all that the majority can spare are switched off, and I38 must hold. Few seeds draw all of that.
func TestScenarioAwayDuringRandomChanges(t *testing.T) {
	slow.Test(t)
	w := roomy(3, 4)
	w.Length, w.Degraded = 15*w.Election, true
	w.Membership = swarm.Membership{
		Changes: true, Spares: 4, Gap: w.Election, Patience: 10 * w.Election, Sense: 1, Retires: true,
	}
	for class := range swarm.Classes {
		w.Gap[class] = never
	}
	w.On[swarm.Away], w.Gap[swarm.Away], w.Span[swarm.Away] = true, w.Election, w.Election
	w.On[swarm.DeadMember], w.Rate[swarm.DeadMember] = true, 1
	playOften(t, w, func(c *Cluster) {
		c.safety()
		c.degraded()
		c.liveness()
	})
}

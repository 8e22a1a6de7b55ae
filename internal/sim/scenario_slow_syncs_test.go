package sim

import (
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// Syncs take from half an election timeout to fifty, and stay so. The group loses its leader in one of three ways, and must
// commit again within a number of syncs that does not depend on their duration.
func TestScenarioElectionOnSlowDisks(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(sample(60)) {
		w := [...]*swarm.Swarm{calm(3), calm(5), witnessed(2)}[seed%3]
		if seed%4 >= 2 {
			w.Leases, w.Limits.ClockDrift = leased(w.Members, 0).Leases, swarm.ClockDrift
		}
		sync := w.Election * [...]time.Duration{21, 5, 40, 15, 500}[seed%5] / 10
		r := Run(Config{Seed: seed, Swarm: w, Script: func(c *Cluster) {
			c.firing = true
			old, draw := c.elect(), swarm.NewStream(seed, 8100)
			c.elapse(w.Election)
			for _, m := range c.members {
				m.disk.Slow = sync
				if seed%2 == 1 {
					m.disk.Slow = draw.Between(sync/100, sync)
				}
			}
			switch draw.Pick(3) {
			case 0:
				old.crash(draw.Chance(0.5), never)
			case 1:
				c.askTransfer(old, "")
			default:
				for _, m := range c.members {
					m.crash(true, 0)
				}
			}
			before := c.history.Commit()
			c.await("a new leader commits", func() bool { return c.history.Commit() > before }, c.now+12*sync+6*w.Election)
			c.liveness()
		}})
		if r.Failure != nil {
			t.Logf("seed %d; replay: JRAFT_LONG=1 go test ./internal/sim -run %s", seed, t.Name())
		}
		report(t, r.Failure)
	}
}

package sim

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

var memorySeedsFlag = flag.Int("memory-seeds", 2, "how many seeds TestScenarioHostsWithLittleMemory runs")

// The groups of a host share a budget that a few commands exhaust, under all the faults of the hosts.
func TestScenarioHostsWithLittleMemory(t *testing.T) {
	slow.Test(t)
	seen := map[string]int{}
	for i := range *memorySeedsFlag {
		seed := *fromFlag + uint64(i)
		r := Run(Config{Seed: seed, Script: (*Cluster).hosts, Finish: secondOpinion, HostMemory: 100 << (2 * (seed % 4))})
		if r.Failure != nil {
			t.Fatalf("%v\nreplay this scenario: go test ./internal/sim -run %s -from %d -memory-seeds 1", r.Failure, t.Name(), seed)
		}
		for what, n := range r.Hosts {
			seen[what] += n
		}
	}
	if *memorySeedsFlag >= 20 {
		require.Positive(t, seen["a batch beyond the budget"], "I35 not vacuous")
		require.Positive(t, seen["a read beyond the budget"], "I35 not vacuous")
		require.Positive(t, seen["a write beyond the budget"], "I31 not vacuous")
	}
}

// All state machines of a host hang, first while commands arrive, and then while they are replayed after a restart.
func TestScenarioHostsKeepToTheirMemory(t *testing.T) {
	const memory, command = 8 << 10, 200
	report(t, Run(Config{Swarm: calm(1), HostMemory: memory, Script: func(c *Cluster) {
		s := c.newSite(calmHosts(4))
		s.settle()
		stuck := s.hosts[2]
		keepsToTheBudget := func() {
			total := 0
			for _, m := range stuck.members {
				total += m.unappliedBytes()
			}
			s.first().check(total > memory/4 && total <= memory+len(stuck.members)*(minApplyBytes+2*command),
				"I31 bounds", "the stuck state machines were given %d bytes", total)
		}
		for _, m := range stuck.members {
			m.hang()
		}
		for range 4 {
			for _, g := range s.groups {
				g.writeTo(g.leader(), commands{n: 20, bytes: command})
				s.elapse(3 * s.election)
			}
		}
		keepsToTheBudget()

		stuck.crash(false, never)
		s.elapse(5 * s.election)
		stuck.boot()
		for range 1000 {
			for _, m := range stuck.members {
				m.hang()
			}
			s.elapse(s.election / 200)
		}
		keepsToTheBudget()

		for _, m := range stuck.members {
			m.wake()
		}
		s.repair()
		s.settle()
		s.end(nil)
	}}).Failure)
}

// The disk of each host hangs in turn, while commands arrive at the leaders and at the followers.
func TestScenarioHostsWhoseDisksHangKeepToTheirMemory(t *testing.T) {
	const memory, command = 6 << 10, 200
	report(t, Run(Config{Swarm: calm(1), HostMemory: memory, Script: func(c *Cluster) {
		s := c.newSite(calmHosts(8))
		for _, stuck := range s.hosts {
			s.settle()
			stuck.volume.Held = true
			for range 4 {
				for _, g := range s.groups {
					for _, m := range g.members[:3] {
						g.writeTo(m, commands{n: 5, bytes: command})
					}
				}
				s.elapse(s.election / 10)
			}
			total := 0
			for _, m := range stuck.members {
				total += m.unwrittenBytes()
			}
			s.first().check(total > memory/4 && total <= memory+len(stuck.members)*(minUnwrittenBytes+2*command),
				"I31 bounds", "the hung disk was given %d bytes", total)
			s.repair()
		}
		s.settle()
		s.end(nil)
	}}).Failure)
}

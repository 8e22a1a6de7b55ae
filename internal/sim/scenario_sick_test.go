package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// The state machine of a follower hangs while its group goes on writing.
func TestScenarioHostsBoundAHungStateMachine(t *testing.T) {
	slow.Test(t)
	const bound, command = 512 << 10, 4000
	w := calmHosts(2)
	limits := &w.Groups[0].Limits
	limits.BoundsBacklog, limits.CatchUpBytes, limits.MaxPendingBytes = true, bound, bound
	playOnHosts(t, w, func(s *site) {
		g := s.first()
		leader, hung, _ := roles(g)
		hung.hang()
		for range 3 * bound / command {
			o := g.writeTo(leader, commands{n: 1, bytes: command})
			s.elapse(s.election / 20)
			g.check(o.Fate == checkers.Acked, "I38 a healthy majority serves", "no answer to %d", o.Serial)
		}
		waiting := hung.Status.Last.Index - hung.Status.Applied
		g.check(waiting < 5*bound/command/2, "I31 bounds", "m%d keeps %d entries", hung.Index, waiting)
		s.serves(s.groups[1])
		hung.wake()
	})
}

// The host of a follower keeps the group at its first version, for so long that it falls asleep.
func TestScenarioHostsWithholdAVersion(t *testing.T) {
	w := calmHosts(1)
	playOnHosts(t, w, func(s *site) {
		g := s.first()
		_, holder, _ := roles(g)
		g.swarm.Limits.Version = 2
		for _, m := range append([]*member{holder}, g.but(holder)...) {
			m.host.crash(false, s.election)
			s.elapse(5 * s.election)
			holder.levels.WithheldVersions = 1
			holder.arrived()
			s.settle()
		}
		if g.leader() == holder {
			g.askTransfer(holder, g.but(holder)[0].ID)
			s.elapse(5 * s.election)
			s.settle()
		}
		version := func() uint32 { return g.history.Members().Version }
		g.check(version() == 1, "I71 no member is given what it does not understand",
			"the version is %d, and 1 is allowed", version())
		holder.levels.WithheldVersions = 0
		holder.arrived()
		s.elapse(5 * s.election)
		g.check(version() == 2, "I33 convergence", "the version stays at %d", version())
	})
}

// A member wants a comparison of the states, and its host has no turn for it at first.
func TestScenarioHostsTakeTurnsToCompare(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		g := s.first()
		_, m, _ := roles(g)
		compared := func() bool {
			m.arrived()
			s.elapse(10 * s.election)
			s.settle()
			return g.history.Members().Verification.Index != 0
		}
		m.levels.Verifying.Paced, m.levels.Verifying.After = true, g.history.Commit()
		g.check(!compared(), "I31 bounds", "m%d compares states without a turn", m.Index)
		m.levels.Verifying.Permits = 1
		g.check(compared(), "I33 convergence", "m%d has a turn, and no comparison", m.Index)
	})
}

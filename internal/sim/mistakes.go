package sim

import (
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/mistakes"
)

// mistakes is a further phase of a seed, with a new group whose operator makes mistakes. Virtual time restarts at 0,
// so that the phase behaves the same with and without the earlier phases.
func (c *Cluster) mistakes() { c.operate(mistakes.Run) }

// operate runs play, an operator's scenario with its own group, on a fresh timeline.
func (c *Cluster) operate(play func(mistakes.Env) map[string]int) {
	before := c.now
	c.queue, c.now = eventQueue{}, 0
	c.report.Mistakes = play(mistakes.Env{
		Seed: c.Seed, Now: func() time.Duration { return c.now }, After: c.after, RunUntil: c.runUntil,
		Note: func(machine int, what string, nums ...uint64) {
			c.trace.Note(c.now, machine, what, nums...)
		},
		Fail:   func(invariant, what string) { c.check(false, invariant, "%s", what) },
		Excuse: c.history.Excuse,
	})
	c.now += before
}

// runsOldRelease reports whether a member that starts now speaks protocol revision 0. In one seed of eight, all
// members begin in revision 0, and each restart after the bootstrap may upgrade or downgrade a member.
func (m *member) runsOldRelease() bool {
	c := m.c
	if !c.mixesReleases() {
		return c.downgraded
	}
	return c.history.Commit() < 2 || checkers.Mix(c.Seed^m.Life<<16^uint64(m.Index)<<8)%3 == 0
}

func (c *Cluster) mixesReleases() bool {
	return c.Script == nil && c.User == nil && c.site == nil && checkers.Mix(c.Seed^0x01d)%8 == 0
}

// labels returns the labels of a member that starts now. In one seed of eight they change with each start, so that
// metadata configurations are mixed in with all other entries.
func (m *member) labels() map[string]string {
	if c := m.c; c.Script != nil || c.User != nil || checkers.Mix(c.Seed^0x1abe1)%8 != 0 {
		return nil
	}
	return map[string]string{"start": strconv.FormatUint(m.Life, 10)}
}

package sim

import (
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/mistakes"
)

// mistakes runs the simulation phase that tests operator mistakes, such as wiping disks. It uses a new Raft group and
// resets virtual time to 0, so that it can be replayed on its own.
func (c *Cluster) mistakes() { c.operate(mistakes.Run) }

// operate resets the virtual time and the event queue, and runs a scenario of operator mistakes on a new Raft group.
func (c *Cluster) operate(play func(mistakes.Env) map[string]int) {
	before := c.now
	c.queue, c.now = eventQueue{}, 0
	c.report.Mistakes = play(mistakes.Env{
		Seed: c.Seed, Now: func() time.Duration { return c.now }, After: c.after, RunUntil: c.runUntil,
		Note: func(machine int, what string, nums ...uint64) {
			c.trace.Note(c.now, machine, what, nums...)
		},
		HashMessage: c.trace.HashMessage,
		Fail:        func(invariant, what string) { c.check(false, invariant, "%s", what) },
		Excuse:      c.history.Excuse, RememberCommit: c.RememberCommit,
	})
	c.now += before
}

// labels returns the member's key-value labels. In one simulation out of eight they change at each restart, which makes
// the leader append a configuration entry to record them.
func (m *member) labels() map[string]string {
	if c := m.c; c.Script != nil || c.User != nil || checkers.Mix(c.Seed^0x1abe1)%8 != 0 {
		return nil
	}
	return map[string]string{"start": strconv.FormatUint(m.Life, 10)}
}

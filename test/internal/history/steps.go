package history

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Stepped is a [Directed] system that can crash in the middle of its work. What counts as a step is
// up to it.
type Stepped interface {
	Directed
	// CrashAt silences the victim at exactly the given step, where the next step is 1, and then sends a description of
	// that step on the channel. Step 0 cancels the crash.
	CrashAt(victim raft.PeerID, step int) <-chan string
}

// Crash describes a history with one command, during which the directory group's leader is killed.
type Crash struct {
	Verb Verb // Create, Delete, or Drain for a move
	Step int
	// Own is true if the command goes through that leader, or drains it. Otherwise it concerns another machine.
	Own bool
	// Returns is true if the leader restarts before it is declared dead. Otherwise it is lost permanently.
	Returns bool
}

// PlayCrash plays a crash on six machines in three zones. The count "crashes" is 0 if the command took fewer than
// c.Step steps. Call it in virtual time.
func PlayCrash(c Crash, open func(Program) System) Result {
	r := newRun(uint64(c.Step), open)
	r.mu.Lock()
	defer r.mu.Unlock()
	d := newDice(uint64(c.Step), 0)
	for i := range 6 {
		r.add(zones[i%len(zones)], d)
	}
	r.foundDirectory()
	r.retryCommand(Command{Verb: Create, Group: "g1"}, 1, d)
	if r.pause(verdictDelay); len(r.live()) == 1 && r.awaitSafeToLose() {
		r.crash(c, d)
	} else {
		r.failf(everythingEnds, "without faults, g1 has not become whole")
	}
	return r.finish(func() {})
}

func (r *run) crash(c Crash, d dice) {
	g, leader := r.live()[0], r.leaderOf(r.directory)
	command := Command{Verb: c.Verb, Group: g.alias, From: leader.ID}
	if !c.Own || c.Verb == Drain && !g.lists(leader.ID) {
		command.From = pick(d, filter(r.machines, func(m *machine) bool {
			return m != leader && (c.Verb != Drain || g.lists(m.ID))
		})).ID
	}
	switch c.Verb {
	case Create:
		command.Group = "g2"
	case Drain:
		command.Group = ""
	}

	system := r.system.(Stepped)
	crashed := system.CrashAt(leader.ID, c.Step)
	defer system.CrashAt("", 0)
	working, done := context.WithCancel(context.Background())
	running := r.begin(command)
	r.spawn(func() {
		defer done()
		_ = r.execute(running, 0) // execute checks the result
		r.pause(aftermath)
	})
	var step string
	r.unlocked(func() {
		select {
		case step = <-crashed:
		case <-working.Done():
		}
	})
	if step == "" {
		return
	}
	r.logf("step %d: %s", c.Step, step)
	r.Counts["crashes"]++
	if c.Returns {
		r.halt(leader, false)
	} else {
		r.decommission(leader, false)
	}
	r.spawn(func() { r.keepAsking(working, d) })
	r.pause(d.upTo(8 * time.Second))
}

// aftermath is how long a crash may still happen after the command has returned, to cover the system's cleanup steps.
const aftermath = 2 * time.Second

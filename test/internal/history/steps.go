package history

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Stepped is a cluster under test that can crash a machine at a chosen step of an operation. The implementation defines
// what counts as a step.
type Stepped interface {
	Directed
	// CrashAt schedules a crash of a machine at the given step, where 1 is the next step and 0 cancels the crash. The
	// channel receives a description of the step at which it crashed.
	CrashAt(victim raft.PeerID, step int) <-chan string
}

// Crash describes a test that runs one operator command, and meanwhile kills the leader of the directory group, which
// manages the cluster's other groups.
type Crash struct {
	// Verb is the command to run: Create, Delete or Drain. Drain is used to make the cluster move a replica.
	Verb Verb
	Step int
	// Own is true if the command involves the machine that will be killed, either as its entry point or as the machine
	// to empty.
	Own bool
	// If Returns is set, the killed leader restarts before the cluster declares it dead. Otherwise it never comes back.
	Returns bool
}

// PlayCrash runs the crash test c on six machines in three zones. If the command finishes in fewer than c.Step steps,
// nothing crashes, and Counts["crashes"] is 0 in the result. PlayCrash must run in virtual time.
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
	r.pause(verdictDelay)
	if len(r.live()) == 1 && r.awaitSafeToLose() {
		r.crash(c, d)
	} else {
		r.failf(everythingEnds, "without faults, g1 has not become whole")
	}
	return r.finish(func() {})
}

func (r *run) crash(c Crash, d dice) {
	g, leader := r.live()[0], r.leaderOf(r.directory)
	command := Command{Verb: c.Verb, Group: g.alias, From: leader.ID}
	if !c.Own || (c.Verb == Drain && !g.lists(leader.ID)) {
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

// aftermath is how long a scheduled crash may still happen after the operator's command has returned, so that it can
// hit background cleanup too.
const aftermath = 2 * time.Second

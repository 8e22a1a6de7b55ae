package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// recoveryGroup is a group in which -recovery measures operations. Its leader must not change.
type recoveryGroup struct {
	*cluster
	o      options
	leader *process
	// follower is the index in members of the member that is killed or replaced.
	follower int

	// filled is set once the log has the entries for a restart.
	filled bool
	// payload is the size and the checksum of the large part of the state. It is zero until the state has grown.
	payload control.Replica
	// saved is set while the leader has a snapshot that no new member has installed yet.
	saved bool
}

var errWrongState = errors.New("a member has a wrong state")

// fillClients is the number of clients that fill a log.
const fillClients = 1024

// measure prepares an operation, times it, and then checks the state of every member.
func (g *recoveryGroup) measure(step recoveryStep) (r recoveryResult, err error) {
	operation := map[string]struct {
		prepare func() error
		run     func() (recoveryTimes, error)
	}{
		opRestart:    {g.prepareRestart, g.restart},
		opRestartAll: {g.prepareRestart, g.restartAll},
		opCatchUp:    {g.prepareCatchUp, g.catchUp},
		opSave:       {g.prepareSave, g.save},
		opReplace:    {g.prepareReplace, g.replace},
	}[step.Operation]
	if err := operation.prepare(); err != nil {
		return r, err
	}
	r = recoveryResult{recoveryStep: step, System: g.system, Leader: g.leader.id}
	run := func() (err error) {
		r.recoveryTimes, err = operation.run()
		return err
	}
	switch step.Load {
	case loadBusy:
		r.Before, r.During, err = g.withWriters(run)
	case loadStopped:
		if r.Before, err = g.writeAlone(); err == nil {
			err = run()
		}
	default:
		// Rest, so that the preparation's background work ends, and the group counts as idle.
		<-time.After(g.o.time)
		err = run()
	}
	if err != nil || step.Operation == opRestartAll {
		// After a restart of all members, no process knows the acknowledged writes. That operation has its own check.
		return r, err
	}
	return r, g.verify()
}

// withWriters measures the writers alone, and then while the function run runs.
func (g *recoveryGroup) withWriters(run func() error) (before, during workload.Sample, err error) {
	if before, err = g.writeAlone(); err != nil {
		return before, during, err
	}
	during, _, err = g.leader.during(g.writers(0), run)
	return before, during, err
}

// writeAlone starts the writers, measures them, and stops them.
func (g *recoveryGroup) writeAlone() (workload.Sample, error) {
	sample, _, err := g.leader.during(g.writers(g.o.warm), func() error { <-time.After(g.o.time); return nil })
	return sample, err
}

// writers returns the request that starts the writers of a busy group, and lets them warm up for the given time.
func (g *recoveryGroup) writers(warm time.Duration) control.Request {
	return control.Request{Op: control.OpLoad, Cell: g.o.cells[0], Every: time.Second, For: warm}
}

// verify checks that every member has applied each acknowledged write once, and has the whole payload.
func (g *recoveryGroup) verify() error {
	// Another leader has no snapshot, and so may have sent a new member the log without the payload.
	if state, err := g.leader.ask(control.Request{Op: control.OpState}); err != nil || !state.Leads {
		return errors.Join(systems.ErrNotLeader, err)
	}
	if err := g.agree(); err != nil {
		return fmt.Errorf("%w: %w", errWrongState, err)
	}
	sums, err := askAll(g.members, control.Request{Op: control.OpSum})
	if err != nil {
		return err
	}
	for i, a := range sums {
		if a.Replica != g.payload {
			return fmt.Errorf("%w: the payload of %s has %d bytes with checksum %08x, instead of %d with %08x",
				errWrongState, g.members[i].id, a.Replica.Bytes, a.Replica.Sum, g.payload.Bytes, g.payload.Sum)
		}
	}
	return nil
}

func (g *recoveryGroup) fill(entries int) error {
	_, err := g.leader.ask(control.Request{Op: control.OpFill, Count: entries, Cell: workload.Writes(g.o.cells[0].Bytes, fillClients)})
	return err
}

// fillAll writes entries, and waits until every member has applied them.
func (g *recoveryGroup) fillAll(entries int) error {
	if err := g.fill(entries); err != nil {
		return err
	}
	return g.agree()
}

func (g *recoveryGroup) prepareRestart() error {
	if g.filled {
		return nil
	}
	g.filled = true
	return g.fillAll(g.o.recovery.entries)
}

// restart kills the follower, and times it from its new start until it has applied its log and what it has missed.
func (g *recoveryGroup) restart() (recoveryTimes, error) {
	if err := g.members[g.follower].kill(); err != nil {
		return recoveryTimes{}, err
	}
	began := time.Now()
	if err := g.relaunch(g.follower, g.o); err != nil {
		return recoveryTimes{}, err
	}
	err := g.awaitFollower()
	return recoveryTimes{Seconds: time.Since(began).Seconds()}, err
}

// restartAll kills all members, and times them from their new start until they have a leader and their former state.
func (g *recoveryGroup) restartAll() (t recoveryTimes, err error) {
	want, err := g.leader.digest()
	if err != nil {
		return t, err
	}
	if err := testbed.Together(members, func(i int) error { return g.members[i].kill() }); err != nil {
		return t, err
	}
	// The time includes an election, so all libraries get their usual timeout of one second.
	g.o.electionTimeout = 0
	began := time.Now()
	if err := testbed.Together(members, func(i int) error { return g.relaunch(i, g.o) }); err != nil {
		return t, err
	}
	for _, p := range g.members {
		got, err := p.awaitCommands(want.Commands)
		if err != nil {
			return t, err
		}
		if got != want {
			return t, fmt.Errorf("%w: %s has applied %+v, instead of %+v", errWrongState, p.id, got, want)
		}
	}
	g.leader, err = g.cluster.leader()
	return recoveryTimes{Seconds: time.Since(began).Seconds()}, err
}

// catchUpStart is the number of commands that the follower has applied before it falls behind.
const catchUpStart = 1

func (g *recoveryGroup) prepareCatchUp() error {
	if err := g.fillAll(catchUpStart); err != nil {
		return err
	}
	if err := g.members[g.follower].kill(); err != nil {
		return err
	}
	return g.fill(g.o.recovery.behind)
}

// catchUp times the follower from its start until it has applied the entries that it has missed.
func (g *recoveryGroup) catchUp() (t recoveryTimes, err error) {
	began := time.Now()
	if err := g.relaunch(g.follower, g.o); err != nil {
		return t, err
	}
	if _, err := g.members[g.follower].awaitCommands(catchUpStart + 1); err != nil {
		return t, err
	}
	t.FirstSeconds = time.Since(began).Seconds()
	err = g.awaitFollower()
	t.Seconds = time.Since(began).Seconds()
	return t, err
}

// prepareSave makes the state large. It also writes enough entries for the next snapshot to compact the log.
func (g *recoveryGroup) prepareSave() error {
	if g.payload.Bytes == 0 {
		if _, err := askAll(g.members, control.Request{Op: control.OpGrow, Bytes: g.o.recovery.stateBytes}); err != nil {
			return err
		}
		a, err := g.leader.ask(control.Request{Op: control.OpSum})
		if err != nil {
			return err
		}
		g.payload = control.Replica{Bytes: g.o.recovery.stateBytes, Sum: a.Replica.Sum}
	}
	return g.fillAll(2 * systems.TrailingEntries)
}

// save times a snapshot on the leader.
func (g *recoveryGroup) save() (recoveryTimes, error) {
	began := time.Now()
	_, err := g.leader.ask(control.Request{Op: control.OpSnapshot})
	g.saved = true
	return recoveryTimes{Seconds: time.Since(began).Seconds()}, err
}

// prepareReplace makes sure that the leader has a new snapshot. Then it kills, erases and removes the follower.
func (g *recoveryGroup) prepareReplace() error {
	if !g.saved {
		if err := g.prepareSave(); err != nil {
			return err
		}
		if _, err := g.save(); err != nil {
			return err
		}
	}
	g.saved = false
	old := g.members[g.follower]
	if err := cmp.Or(old.kill(), os.RemoveAll(memberDir(g.system, old.id, g.o))); err != nil {
		return err
	}
	_, err := g.leader.ask(control.Request{Op: control.OpRemoveVoter, Peers: []control.Peer{{ID: old.id}}})
	return err
}

// replace times an empty member from its start until it is a voter, and has caught up.
func (g *recoveryGroup) replace() (t recoveryTimes, err error) {
	// This number gives the new member the disk of the old one.
	id := fmt.Sprintf("n%d", control.MemberNumber(g.members[g.follower].id)+1+members)
	began := time.Now()
	if err := g.launchInPlaceOf(g.follower, id, systems.AnyPort, g.o); err != nil {
		return t, err
	}
	p := g.members[g.follower]
	// One library commits the change after the install, and the others before it. So watch the member meanwhile.
	err = testbed.Together(2, func(i int) (err error) {
		if i == 0 {
			_, err = g.leader.ask(control.Request{Op: control.OpAddVoter, Peers: []control.Peer{{ID: id, Addr: p.addr}}})
			if err != nil {
				_ = p.command.Process.Kill() // ends the wait below
			}
			return err
		}
		_, err = p.awaitCommands(1)
		t.FirstSeconds = time.Since(began).Seconds()
		return err
	})
	if err == nil {
		err = g.awaitFollower()
	}
	t.Seconds = time.Since(began).Seconds()
	return t, err
}

// awaitFollower waits until the follower has applied what the leader has applied now, and then also what the leader
// has applied during that wait.
func (g *recoveryGroup) awaitFollower() error {
	for range 2 {
		target, err := g.leader.digest()
		if err != nil {
			return err
		}
		if _, err := g.members[g.follower].awaitCommands(target.Commands); err != nil {
			return err
		}
	}
	return nil
}

func (p *process) digest() (control.Digest, error) {
	a, err := p.ask(control.Request{Op: control.OpState})
	if err != nil {
		return control.Digest{}, err
	}
	return *a.Digest, nil
}

// awaitCommands polls the member until its state reflects at least the given number of commands.
func (p *process) awaitCommands(commands uint64) (d control.Digest, err error) {
	err = poll(fmt.Sprintf("member %s: applying %d commands", p.id, commands), func() (bool, error) {
		d, err = p.digest()
		return d.Commands >= commands, err
	})
	return d, err
}

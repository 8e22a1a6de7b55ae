package typed

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/raft"
)

// This file implements the trials of [Atomic] applications. Before the leader appends a command, it runs the command
// after those that are in flight, with the index and the time that the entry will have, and then undoes them all.
//
// That keeps panicking commands out of the log, where they would stop every member. Skipping a committed command is not
// safe: a later release that fixes the panic would apply it on replay, and reach a different state.

// Tries implements bridge.Machine.
func (m trials) Tries(data string) bool {
	s := m.app.schemas.find(data)
	return data != "" && (s == nil || (s.isAtomic() && s.level() >= levelLeaderTrial))
}

// Prepare implements bridge.Machine. It clears a command's flag for [Atomic] while some member lacks that option.
func (m trials) Prepare(cmd []byte) (_ []byte, needsTrial bool) {
	if !m.app.atomic || !bytes.HasPrefix(cmd, []byte(commandMagic)) {
		return cmd, false
	}
	if m.notAtomic.Load() != nil {
		cmd = m.BeforeTrial(cmd)
	}
	return cmd, true
}

// BeforeTrial implements bridge.Machine.
func (m trials) BeforeTrial(cmd []byte) []byte {
	c, err := decodeEnvelope(cmd)
	if err != nil {
		return cmd
	}
	return c.proposal(cmd, false, nil)
}

// FailedOnTrial implements bridge.Machine.
func (m trials) FailedOnTrial(cmd []byte) bool {
	c, err := decodeEnvelope(cmd)
	return err == nil && c.refusal != nil
}

// proposal re-encodes cmd with the given values for the fields c.atomic and c.refusal. c must be the decoded form of
// cmd.
func (c envelope) proposal(cmd []byte, atomic bool, refusal []byte) []byte {
	if c.atomic == atomic && c.refusal == nil && refusal == nil {
		return cmd
	}
	c.atomic, c.refusal = atomic, refusal
	return c.append(make([]byte, 0, len(cmd)+len(refusal)+binary.MaxVarintLen16))
}

// Try implements bridge.Machine.
func (m trials) Try(o bridge.TrialOptions, run func(bridge.Trial)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.app.state.setReadOnly(m.state, false)
	defer m.app.state.setReadOnly(m.state, true)
	t := &trial{trials: m, options: o, keys: m.keys.fork(), held: m.Held(), ended: m.Ended()}
	t.all.enclose(&m.app.state.rollback, m.state)
	defer t.all.rollBack()
	run(t)
}

// trial runs commands on the member's state, while the machine's lock is held for writing. It implements bridge.Trial.
type trial struct {
	trials
	options bridge.TrialOptions
	// all undoes the changes of all commands to the application's state.
	all savepoint
	// These fields replace those of the store, which all does not restore.
	keys        keyStore
	held, ended bool

	// ran is true if the last entry has reached the application's method.
	ran bool
	// replaying is true while an entry runs that is already in the log, and so can no longer be refused.
	replaying bool
}

// Replay implements bridge.Trial.
func (t *trial) Replay(e raft.Entry) {
	t.replaying = true
	defer func() { t.replaying = false }()
	if c, ok := t.open(&e); ok {
		// The entry has passed its own trial. If it fails now, it is not deterministic, and nothing can be done.
		_, _ = t.step(&e, &c)
	}
}

// maxRefusalBytes limits the size of a command's error that is stored in its entry. A larger error is left out, and
// each member runs the command itself.
const maxRefusalBytes = 4 << 10

// Try implements bridge.Trial. It marks the command as atomic if all members support rollback.
//
// An error that the method returns is stored in the entry. Members return that error, also to retries, and don't run
// the command, which might panic on an older release.
func (t *trial) Try(e raft.Entry, maxBytes int, inSession bool) ([]byte, error) {
	c, ok := t.open(&e)
	if !ok {
		return e.Data, nil
	}
	given, command := c, t.app.commands[string(c.name)]
	if command == nil || (c.refusal != nil && c.refusal[0] == replyPanicked) {
		// No method will run. The command is built in, or the gate refuses it, or it only records a panic.
		_, _ = t.step(&e, &c)
		return e.Data, nil
	}
	// Run the command even if a follower has stored an error, because its trial was only an estimate.
	c.atomic, c.refusal = t.notAtomic.Load() == nil, nil
	withReply := func(reply []byte) ([]byte, bool) {
		data := given.proposal(e.Data, true, reply)
		return data, len(data) <= maxBytes
	}
	keys := t.keys
	keys.expiring = slices.Clone(keys.expiring)
	reply, err := t.step(&e, &c)

	if p, panicked := errors.AsType[*trialPanic](err); panicked {
		if given.refusal != nil {
			// The follower's release has corrected the panic, and its error is the better answer.
			t.keys = keys
			_, _ = t.step(&e, &given)
			return e.Data, nil
		}
		if t.options.LoggedBy == "" {
			t.logPanic(command, e.Data, c.arg, p)
		}
		if data, fits := withReply(textReply(replyPanicked, "%s", p.value)); inSession && c.atomic && fits {
			return data, nil
		}
		err = t.refusePanic(command, p, c.keyed)
	} else if errors.Is(err, errOrdering) {
		err = fmt.Errorf("%w: %w", raft.ErrVersion, err)
	} else if err != nil {
		err = bridge.Final(fmt.Errorf("%w: the command can't be applied: %w", raft.ErrFormat, err))
	}
	switch {
	case err != nil:
		t.keys = keys
		return nil, err
	case t.options.Estimate && reply[0] == replyEarly:
		// The version may rise before the command is appended, and the command would then run without a trial.
		return nil, fmt.Errorf("%w: %q: %s", raft.ErrVersion, command.name, reply[1:])
	case t.ran && c.atomic && reply[0] == replyRefusal && len(reply) <= maxRefusalBytes:
		if data, fits := withReply(reply); fits {
			return data, nil
		}
		// No member would find the duplicate, so the command must not be appended without its refusal.
		if command.refusesDuplicate(reply) {
			t.keys = keys
			return nil, fmt.Errorf("%w: the entry has no room to record that the command leaves a duplicate", raft.ErrTooLarge)
		}
	}
	return given.proposal(e.Data, c.atomic, nil), nil
}

// refusePanic returns the error for the caller of a command that has panicked on trial.
func (t *trial) refusePanic(command *method, p *trialPanic, keyed bool) error {
	err := bridge.Final(fmt.Errorf("%q would panic, so it was refused, and member %s logs the stack: %w",
		command.name, cmp.Or(t.options.LoggedBy, t.id), p))
	if keyed {
		// The method would not have run if the key had been used.
		return bridge.KeyUnused(err)
	}
	return err
}

// open decodes the command in e. It returns false if applying e would run no command of this package.
func (t *trial) open(e *raft.Entry) (envelope, bool) {
	t.ended = t.ended || string(e.Data) == bridge.End
	c, err := decodeEnvelope(e.Data)
	return c, err == nil && !t.ended
}

// step does to the trial's state what [store.apply] does to the member's. If the method panics, its changes are undone,
// and the error is a *trialPanic.
func (t *trial) step(e *raft.Entry, c *envelope) (reply []byte, err error) {
	t.held, t.ran = t.held && string(c.name) != releaseName, false
	defer func() {
		if value := recover(); value != nil {
			err = &trialPanic{value: strconv.Quote(shorten(fmt.Sprint(value))), stack: debug.Stack()}
		}
	}()
	return t.dispatch(e, c, t.held, &t.keys, t.runMethod)
}

// runMethod is the trial's counterpart of [store.run].
func (t *trial) runMethod(e *raft.Entry, c *envelope) ([]byte, error) {
	if c.refusal != nil {
		return c.refusal, nil
	}
	t.ran = true
	if command := t.app.commands[string(c.name)]; command != nil {
		slot := t.meter.begin(calltime.ByTrial, command, e.Index, t.meter.now())
		defer func() { t.meter.uses.End(slot, t.meter.now()) }()
	}
	plan, kept := &t.app.state.rollback, false
	defer func() {
		if kept {
			t.savepoint.commitInto(&t.all)
		} else {
			t.savepoint.rollBack()
		}
	}()
	t.savepoint.begin(plan, t.state)
	reply, err := t.call(e, c, c.atomic && !t.replaying)
	if err != nil || (c.atomic && reply[0] == replyRefusal) {
		return reply, err
	}
	plan.checkCopies(t.state)
	kept = true
	return reply, nil
}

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
func (m trials) Try(o bridge.TrialOptions, run func(bridge.Trial)) error {
	// Undone changes take memory too.
	m.boundChanges()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.Guard(func() { m.try(o, run) })
}

func (m trials) try(o bridge.TrialOptions, run func(bridge.Trial)) {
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

	// replaying is true while an entry runs that is already in the log, and so can no longer be refused.
	replaying bool
}

// Replay implements bridge.Trial.
func (t *trial) Replay(e raft.Entry) {
	t.replaying = true
	defer func() { t.replaying = false }()
	if c, ok := t.open(&e); ok {
		// The entry has passed its own trial. If it fails now, it is not deterministic, and nothing can be done.
		_, _ = t.step(&e, &c, t.runMethod)
	}
}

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
		_, _ = t.step(&e, &c, t.runMethod)
		return e.Data, nil
	}
	// Run the command even if a follower has stored an error, because its trial was only an estimate.
	c.atomic, c.refusal = t.notAtomic.Load() == nil, nil
	// failed is the command with its error, if the method has returned one.
	var failed []byte
	ran := false
	run := func(e *raft.Entry, c *envelope) (reply []byte, err error) {
		ran = true
		reply, err = t.runMethod(e, c)
		switch {
		case errors.Is(err, errOrdering):
			err = fmt.Errorf("%w: %w", raft.ErrVersion, err)
		case err != nil:
			err = bridge.Final(fmt.Errorf("%w: the command can't be applied: %w", raft.ErrFormat, err))
		case c.atomic && reply[0] == replyRefusal:
			failed, err = given.withRefusal(e.Data, reply, maxBytes)
		}
		return reply, err
	}
	keys := t.keys
	keys.expiring = slices.Clone(keys.expiring)
	reply, err := t.step(&e, &c, run)

	// The table of keys has answered, but a key may expire, or a full table get room, before an estimated command is
	// appended. The method would then run, so try it.
	byTable, usedKey := t.options.Estimate && c.keyed && !ran && err == nil, false
	if byTable {
		usedKey = reply[0] != replyFull && reply[0] != replyExpired && reply[0] != replyNeedsExpiry
		c.keyed = false
		reply, err = t.step(&e, &c, run)
	}

	p, panicked := errors.AsType[*trialPanic](err)
	switch {
	case panicked && given.refusal != nil:
		// The follower's release has corrected the panic, and its error is the better answer.
		t.keys = keys
		_, _ = t.step(&e, &given, t.runMethod)
		return e.Data, nil
	case panicked:
		// A retry is expected to panic if its first attempt has succeeded.
		if t.options.LoggedBy == "" && !usedKey {
			t.logPanic(command, e.Data, c.arg, p)
		}
		recorded := given.proposal(e.Data, true, textReply(replyPanicked, "%s", p.value))
		if (inSession || byTable) && c.atomic && len(recorded) <= maxBytes {
			return recorded, nil
		}
		err = t.refusePanic(command, p, c.keyed)
	case err == nil && t.options.Estimate && reply[0] == replyEarly:
		// The version may rise before the command is appended, and the command would then run without a trial.
		return nil, fmt.Errorf("%w: %q: %s", raft.ErrVersion, command.name, reply[1:])
	}
	if err != nil && !usedKey {
		t.keys = keys
		return nil, err
	}
	if failed != nil {
		return failed, nil
	}
	return given.proposal(e.Data, c.atomic, nil), nil
}

// withRefusal returns cmd with the reply to the error that its method has returned. It shortens the error's text if the
// result would exceed maxBytes. c must be the decoded form of cmd.
func (c envelope) withRefusal(cmd, reply []byte, maxBytes int) ([]byte, error) {
	if data := c.proposal(cmd, true, reply); len(data) <= maxBytes {
		return data, nil
	}
	sentinels := fields{rest: reply[1:]}
	text := shorten(string(sentinels.bytes()))
	if data := c.proposal(cmd, true, append(appendBytes([]byte{replyRefusal}, text), sentinels.rest...)); len(data) <= maxBytes {
		return data, nil
	}
	return nil, bridge.Final(fmt.Errorf("%w: %q has failed, and leaves no room in its entry for the error: %s",
		raft.ErrTooLarge, c.name, text))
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
func (t *trial) step(e *raft.Entry, c *envelope, run func(*raft.Entry, *envelope) ([]byte, error)) (reply []byte, err error) {
	t.held = t.held && string(c.name) != releaseName
	defer func() {
		if t.disk.Err() != nil {
			// The panic is not the command's, so let it end the whole trial.
			return
		}
		if value := recover(); value != nil {
			err = &trialPanic{value: strconv.Quote(shorten(fmt.Sprint(value))), stack: debug.Stack()}
		}
	}()
	return t.dispatch(e, c, t.held, &t.keys, run)
}

// runMethod is the trial's counterpart of [store.run].
func (t *trial) runMethod(e *raft.Entry, c *envelope) ([]byte, error) {
	if c.refusal != nil {
		return c.refusal, nil
	}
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

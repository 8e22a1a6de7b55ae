package typed

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// This file implements dry runs ("trials") for [Atomic] applications. Before proposing a command, a member runs it
// locally and rolls it back.
//
// That keeps panicking commands out of the log, where they would stop the member. Skipping a committed command is not
// safe: a later release that fixes the panic would apply it on replay, and reach a different state.

// NeedsTrial implements bridge.Machine.
func (m trials) NeedsTrial(cmd []byte) bool {
	return m.app.atomic && bytes.HasPrefix(cmd, []byte(commandMagic))
}

// maxRefusalBytes limits the size of an error from a command's dry run that is stored in the command's log entry. A
// larger error is left out, and each member runs the command itself.
const maxRefusalBytes = 4 << 10

// Try implements bridge.Machine. It does a dry run of cmd, and returns the command to propose, marked as atomic if all
// members support rollback.
//
// An error from the dry run is embedded in the proposal. Members return that error, also to retries, and don't run the
// command, which might panic on an older release.
func (m trials) Try(ctx context.Context, cmd []byte, next raft.LogID, confirmed bool) ([]byte, error) {
	c, command := m.lookUp(cmd)
	if command == nil {
		// This program does not know the command, so it can't test it for panics. Pass it on unchanged: the leader
		// rejects unknown commands in [gate.Gate].
		return cmd, nil
	}
	e := raft.Entry{Term: next.Term, Index: next.Index, Kind: raft.EntryCommand, Time: m.now()}
	var result trialResult
	if err := m.trialLock.run(ctx, &m.mu, func() { result = m.runOnTrial(&c, command, e) }); err != nil {
		return nil, err
	}
	refusal, p := result.refusal, result.panic
	// The dry run may have failed only because the group's application version is too low for the command. Return
	// ErrVersion, so that the caller can use its [Fallback] command.
	if version := m.version.Load(); c.since > version && (p != nil || refusal != nil) {
		return nil, fmt.Errorf("%w: %q needs version %d, and the group has %d", raft.ErrVersion, c.name, c.since, version)
	}
	atomic := m.notAtomic.Load() == nil
	if p == nil {
		if !atomic || len(refusal) > maxRefusalBytes {
			refusal = nil
		}
		return c.proposal(cmd, atomic, refusal), nil
	}
	var recorded []byte
	if atomic {
		recorded = c.proposal(cmd, true, textReply(replyPanicked, "%s", p.value))
	}
	// The dry run may have panicked only because this request was already applied. So propose it anyway if its
	// idempotency key is known. Members then return the stored result without running the command, unless the key
	// expires before the retry is committed.
	if result.keyKnown && atomic {
		return recorded, nil
	} else if result.keyKnown {
		return c.proposal(cmd, false, nil), nil
	}
	if confirmed {
		m.logPanic(command, c.arg, p)
	}
	return recorded, m.refuse(command, p, c.keyed)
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

// BeforeTrial returns cmd without the fields that its dry run, [trials.Try], may have added. They can differ between
// attempts, so client sessions must ignore them to recognize a retry.
func (m trials) BeforeTrial(cmd []byte) []byte {
	c, err := decodeEnvelope(cmd)
	if err != nil {
		return cmd
	}
	return c.proposal(cmd, false, nil)
}

// refuse returns the error for the caller of a command that has panicked in its dry run.
func (m trials) refuse(command *method, p *trialPanic, keyed bool) error {
	err := bridge.Final(fmt.Errorf("%q would panic, so it was refused, and member %s logs the stack: %s",
		command.name, m.id, p.value))
	err = panicError{err, p}
	if keyed {
		return bridge.KeyUnused(err)
	}
	return err
}

// alarmLead is how far the clock is advanced for a second dry run of a timer-triggered command. The real log entry gets
// a slightly later timestamp, when more work may be due, and that work could panic too.
const alarmLead = 50 * time.Millisecond

// trialResult is the outcome of a command's dry run.
type trialResult struct {
	// refusal is the encoded error that the command has returned in its dry run, or nil.
	refusal []byte
	panic   *trialPanic
	// keyKnown is true if a command with the same idempotency key may have been applied already.
	keyKnown bool
}

// runOnTrial does a dry run: it calls the command's method, and rolls back its changes. The caller holds m.mu for
// writing.
func (m trials) runOnTrial(c *envelope, command *method, e raft.Entry) (r trialResult) {
	if m.torn || m.Ended() {
		// This state machine runs no more commands, because one has panicked or the group was deleted.
		return r
	}
	// Keep the entry's index and time from going backward. Other commands may have been applied while the caller waited
	// for the lock.
	e.Index = max(e.Index, m.latestIndex+1)
	if e.Time.Before(m.latest) {
		e.Time = m.latest
	}
	r.keyKnown = m.keyTimeLeft(c, e.Time) >= 0
	m.app.state.setReadOnly(m.state, false)
	defer m.app.state.setReadOnly(m.state, true)
	r.refusal, r.panic = m.callAndRollBack(&e, c)
	if r.panic == nil && command.alarm {
		e.Time = e.Time.Add(alarmLead)
		_, r.panic = m.callAndRollBack(&e, c)
	}
	return r
}

// keyTimeLeft returns for how much longer the group remembers the idempotency key of c. The result is negative if c has
// no key, or if the key is unused; see [keyStore.timeLeft].
func (m trials) keyTimeLeft(c *envelope, now time.Time) time.Duration {
	if !c.keyed {
		return -1
	}
	return m.keys.timeLeft(c, now)
}

// trialPanic is a panic that was recovered during a command's dry run.
type trialPanic struct {
	// value is the panic's value as quoted text, shortened if it is long.
	value string
	stack []byte
}

func (m trials) callAndRollBack(e *raft.Entry, c *envelope) (refusal []byte, p *trialPanic) {
	defer func() {
		if value := recover(); value != nil {
			p = &trialPanic{value: strconv.Quote(shorten(fmt.Sprint(value))), stack: debug.Stack()}
		}
		m.savepoint.rollBack()
	}()
	plan := &m.app.state.rollback
	m.savepoint.begin(plan, m.state)
	reply, err := m.call(e, c)
	if err == nil && reply[0] == replyRefusal {
		return reply, nil
	}
	plan.checkCopies(m.state)
	return nil, nil
}

// panicLogInterval is the minimum time between two logged stack traces of the same command. Without it, a client could
// flood the process's log output by repeating a command that panics.
const panicLogInterval = 10 * time.Second

// panicLog limits the rate at which the panics of one command are logged.
type panicLog struct {
	mu       sync.Mutex
	loggedAt time.Time
	unlogged int
}

// admit counts a panic, and reports whether to log it. If so, it also returns how many earlier panics were not logged.
func (l *panicLog) admit(now time.Time) (unlogged int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.loggedAt).Abs() < panicLogInterval {
		l.unlogged++
		return 0, false
	}
	unlogged, l.unlogged, l.loggedAt = l.unlogged, 0, now
	return unlogged, true
}

func (m trials) logPanic(command *method, arg []byte, p *trialPanic) {
	m.meter.countTrialPanic(command)
	if m.member == nil {
		return
	}
	if unlogged, ok := command.panics.admit(time.Now()); ok {
		m.member.Logger().Error("typed: a command has panicked on trial, and was refused; see "+
			"docs/STATE_MACHINES.md#fix-a-command-that-panics",
			"command", command.name, "argument", command.argumentText(arg), "panic", p.value, "unlogged", unlogged,
			"stack", string(p.stack))
	}
}

// RunningCommand returns the command that was being applied, so that the member can name it after a panic. The index is
// 0 if no command was being applied.
func (m *store) RunningCommand() (index raft.Index, name, argument string) {
	c, command := m.lookUp(m.running.Data)
	if command == nil {
		return 0, "", ""
	}
	return m.running.Index, command.name, command.argumentText(c.arg)
}

// argumentText returns the beginning of an encoded argument, on one line. It prefers JSON, which shows the values
// behind pointers.
func (m *method) argumentText(arg []byte) (text string) {
	// Fall back to hexadecimal if one of the argument's methods, such as MarshalJSON, panics.
	defer func() {
		if recover() != nil {
			text = shorten(fmt.Sprintf("0x%x", arg))
		}
	}()
	value := m.args.decodeAny(arg)
	if b, err := json.Marshal(value); err == nil {
		return shorten(string(b))
	}
	return strconv.Quote(shorten(fmt.Sprintf("%+v", value)))
}

// maxShownRunes is the length to which command arguments and panic values are truncated in logs and errors.
const maxShownRunes = 500

func shorten(text string) string {
	if short := fmt.Sprintf("%.*s", maxShownRunes, text); len(short) < len(text) {
		return short + "..."
	}
	return text
}

package typed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// A committed command that panics must stop its member. If the panic became a refusal, a corrected release would apply
// the same entry when it replays the log, and get another state. So an atomic application finds the panic earlier: it
// runs the command on the state of the member that was called, and rolls it back, before the command is proposed.

// NeedsTrial implements bridge.Trier.
func (m *machine) NeedsTrial(cmd []byte) bool {
	return m.app.atomic && bytes.HasPrefix(cmd, []byte(commandMagic))
}

// Try implements bridge.Trier. The command that it returns is atomic if all members can roll it back.
func (m *machine) Try(cmd []byte, next raft.LogID, confirmed bool) ([]byte, error) {
	c, command := m.lookUp(cmd)
	if command == nil {
		return cmd, nil // the leader's gate refuses it
	}
	if p := m.runOnTrial(&c, command, next); p != nil {
		if version := m.version.Load(); c.since > version {
			// The command may rely on a state that only its own version makes, and its caller may have a fallback.
			return nil, fmt.Errorf("%w: %q needs version %d, and the group has %d", raft.ErrVersion, c.name, c.since, version)
		}
		if confirmed {
			m.logPanic(command, c.arg, p)
		}
		err := bridge.Final(fmt.Errorf("%q would panic, so it was refused, and member %s logs the stack: %s",
			c.name, m.id, p.value))
		if err = (panicError{err, p}); p.keyUnused {
			err = bridge.KeyUnused(err)
		}
		return nil, err
	}
	if atomic := m.notAtomic.Load() == nil; atomic != c.atomic {
		cmd = bytes.Clone(cmd)
		cmd[flagsOffset] ^= flagAtomic
	}
	return cmd, nil
}

// alarmLead is how far ahead of the clock an alarm is tried a second time. The alarm's entry gets a slightly later time
// than its trial, and by then more work may be due.
const alarmLead = 50 * time.Millisecond

// runOnTrial runs a command and undoes it. It returns nil unless the command panics.
func (m *machine) runOnTrial(c *envelope, command *method, next raft.LogID) *trialPanic {
	e := raft.Entry{Term: next.Term, Index: next.Index, Kind: raft.EntryCommand, Time: m.now()}
	m.mu.Lock()
	defer m.mu.Unlock()
	// More entries may have been applied while the call waited for the lock.
	if e.Index = max(e.Index, m.latestIndex+1); e.Time.Before(m.latest) {
		e.Time = m.latest
	}
	keyLeft := m.keyTimeLeft(c, e.Time)
	if m.torn || m.Ended() || keyLeft > keyMargin(c) {
		return nil // the method will not be called
	}
	m.app.state.setReadOnly(m.state, false)
	defer m.app.state.setReadOnly(m.state, true)
	p := m.callAndRollBack(&e, c)
	if p == nil && command.alarm {
		e.Time = e.Time.Add(alarmLead)
		p = m.callAndRollBack(&e, c)
	}
	if p != nil {
		p.keyUnused = c.keyed && keyLeft < 0
	}
	return p
}

// keyTimeLeft returns for how long the group still remembers the key of a command. The result is negative if the command
// has no key, or if no command with its key has run within the time for which keys are kept.
func (m *machine) keyTimeLeft(c *envelope, now time.Time) time.Duration {
	if !c.keyed {
		return -1
	}
	return m.keys.timeLeft(c, now)
}

// keyMargin returns how long a key must last for a retry to need no trial. If the key expired before the retry's entry,
// the method would be called again.
func keyMargin(c *envelope) time.Duration { return min(c.limits.keepFor()/4, time.Minute) }

// trialPanic is a panic that a trial has recovered.
type trialPanic struct {
	value string // bounded, and quoted
	stack []byte
	// keyUnused is set if the command has a key with which no command has run.
	keyUnused bool
}

func (m *machine) callAndRollBack(e *raft.Entry, c *envelope) (p *trialPanic) {
	defer func() {
		if value := recover(); value != nil {
			p = &trialPanic{value: strconv.Quote(shorten(fmt.Sprint(value))), stack: debug.Stack()}
		}
		m.savepoint.rollBack()
	}()
	plan := &m.app.state.rollback
	m.savepoint.begin(plan, m.state)
	if reply, err := m.call(e, c); err == nil && reply[0] != replyRefusal {
		plan.checkCopies(m.state)
	}
	return nil
}

// panicLogInterval is the least time between two stacks of one command in the log of a process. Clients decide how
// often a command panics.
const panicLogInterval = 10 * time.Second

// panicLog limits the rate at which the panics of one command are logged.
type panicLog struct {
	mu       sync.Mutex
	loggedAt time.Time
	unlogged int
}

// admit counts a panic, and reports whether to log it. If so, it also returns how many were left out before it.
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

func (m *machine) logPanic(command *method, arg []byte, p *trialPanic) {
	if m.member == nil {
		return
	}
	if unlogged, ok := command.panics.admit(time.Now()); ok {
		m.member.Logger().Error("typed: a command has panicked on trial, and was refused; correct the program",
			"command", command.name, "argument", command.argumentText(arg), "panic", p.value, "unlogged", unlogged,
			"stack", string(p.stack))
	}
}

// RunningCommand tells the member which committed command has panicked. The index is 0 if the panic was elsewhere.
func (m *machine) RunningCommand() (index raft.Index, name, argument string) {
	c, command := m.lookUp(m.running.Data)
	if command == nil {
		return 0, "", ""
	}
	return m.running.Index, command.name, command.argumentText(c.arg)
}

// argumentText returns the beginning of an encoded argument, on one line. It prefers JSON, which shows the values
// behind pointers.
func (m *method) argumentText(arg []byte) (text string) {
	defer func() { // the argument's own methods may be what panics
		if recover() != nil {
			text = shorten(fmt.Sprintf("0x%x", arg))
		}
	}()
	value := m.anyArg(arg)
	if b, err := json.Marshal(value); err == nil {
		return shorten(string(b))
	}
	return strconv.Quote(shorten(fmt.Sprintf("%+v", value)))
}

// maxShownRunes bounds an argument or the value of a panic in a message.
const maxShownRunes = 500

func shorten(text string) string {
	if short := fmt.Sprintf("%.*s", maxShownRunes, text); len(short) < len(text) {
		return short + "..."
	}
	return text
}

package typed

import (
	"encoding/json"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// This file reports the panics of commands.

// trialPanic is a panic that a trial has recovered.
type trialPanic struct {
	// value is the panic's value as quoted text, shortened if it is long.
	value string
	stack []byte
	// isPublic is true if the library has made the value, and has put no data into it.
	isPublic bool
}

// Error implements error.
func (p *trialPanic) Error() string { return p.value }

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
	if now.Sub(l.loggedAt).Abs() < callerr.PanicLogInterval {
		l.unlogged++
		return 0, false
	}
	unlogged, l.unlogged, l.loggedAt = l.unlogged, 0, now
	return unlogged, true
}

// logPanic counts and logs a panic that a trial has found in cmd.
func (r *runner) logPanic(command *method, cmd, arg []byte, p *trialPanic) {
	r.meter.countTrialPanic(command)
	if r.onPanic != nil {
		r.onPanic(cmd, p.value, p.stack)
	}
	if r.logger == nil {
		return
	}
	if unlogged, ok := command.panics.admit(time.Now()); ok {
		r.logger().Error("typed: a command has panicked on trial, and was refused; see "+
			"docs/service/TYPED_STATE.md#fix-a-command-that-panics",
			"command", command.name, "panic", p.value, "unlogged", unlogged, "stack", string(p.stack))
		// The argument is a client's data, which few of those who read a process's log may see.
		r.logger().Debug("typed: the argument of the command that has panicked", "command", command.name,
			"argument", command.argumentText(arg))
	}
}

// RunningCommand returns the command that was being applied, so that the member can name it after a panic. The index is
// 0 if no command was being applied.
func (m *machine) RunningCommand() (index raft.Index, name, argument string) {
	c, command := m.lookUp(m.runner.running.Data)
	if command == nil {
		return 0, "", ""
	}
	return m.runner.running.Index, command.name, command.argumentText(c.Arg)
}

// argumentText returns the beginning of an encoded argument, on one line. It prefers JSON, which shows the values
// behind pointers.
func (m *method) argumentText(arg []byte) (text string) {
	if m.hasRandom {
		// Random fields may be secrets, so keep them out of the process's log. After an error, show no argument.
		arg, _ = m.withoutRandomFields(arg)
	}
	// Fall back to hexadecimal if one of the argument's methods, such as MarshalJSON, panics.
	defer func() {
		if recover() != nil {
			text = shorten(fmt.Sprintf("0x%x", arg))
		}
	}()
	value := m.args.DecodeAny(arg)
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

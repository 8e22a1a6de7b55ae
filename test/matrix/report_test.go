package matrix

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// alarm is the kind of a violation.
type alarm string

const (
	// lost means that a member lacks an acknowledged write, has one twice, or has one that a restore has undone.
	lost alarm = "lost"
	// lied means that the operation has reported success, but has not had its effect.
	lied alarm = "lied"
	// stuck means that the operation was possible and safe, but has not succeeded within its bound.
	stuck alarm = "stuck"
	// repeated means that the operation was possible and safe, but has succeeded only when it was repeated.
	repeated alarm = "repeated"
	// mute means that the operation has neither succeeded nor failed, and that the health report names no cause.
	mute alarm = "mute"
	// broke means that the first group accepted writes before the operation, and accepts none afterwards.
	broke alarm = "broke"
	// hangs means that a call has ignored its deadline.
	hangs alarm = "hangs"
	// stays means that the operation has not succeeded although the condition has ended.
	stays alarm = "stays"
	// unclean means that the health report has a problem in the end, or that a member serves no reads.
	unclean alarm = "unclean"
	// unplayable means that the groups could not be founded, or that the condition could not be brought about.
	unplayable alarm = "unplayable"
	// crashed means that the cell's process has ended without a result.
	crashed alarm = "crashed"
)

// result is what a cell's process prints.
type result struct {
	// Summary says whether the operation was possible, and how long it has taken.
	Summary string
	// Alarms has the text of the first alarm of each kind.
	Alarms map[alarm]string
	Steps  []string
}

// report collects the result of a cell.
type report struct {
	begun  time.Time
	logger *slog.Logger

	mu     sync.Mutex
	alarms map[alarm]string
	steps  []string
}

func oneLine(format string, args ...any) string {
	return strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ")
}

func (r *report) note(format string, args ...any) {
	line := fmt.Sprintf("%6.1fs %s", time.Since(r.begun).Seconds(), oneLine(format, args...))
	r.logger.Warn("matrix: " + line)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steps = append(r.steps, line)
}

func (r *report) raise(kind alarm, format string, args ...any) {
	r.note("alarm: %s", kind)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.alarms[kind] == "" {
		r.alarms[kind] = oneLine(format, args...)
	}
}

func (r *report) result(summary string) result {
	r.mu.Lock()
	defer r.mu.Unlock()
	return result{Summary: summary, Alarms: maps.Clone(r.alarms), Steps: slices.Clone(r.steps)}
}

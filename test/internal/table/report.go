package table

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Alarm is the kind of a violation.
type Alarm string

// The alarms that every table has.
const (
	// Hangs means that a call has ignored its deadline.
	Hangs Alarm = "hangs"
	// Unplayable means that the groups could not be founded, or that the condition could not be brought about.
	Unplayable Alarm = "unplayable"
	// Crashed means that the cell's process has ended without a result.
	Crashed Alarm = "crashed"
)

// Result is what a cell's process prints.
type Result struct {
	// Summary says in one line how the cell went.
	Summary string
	// Alarms has the text of the first alarm of each kind.
	Alarms map[Alarm]string
	Steps  []string
}

// Report collects the result of a cell.
type Report struct {
	begun  time.Time
	logger *slog.Logger

	mu     sync.Mutex
	alarms map[Alarm]string
	steps  []string
}

// NewReport begins the report of a cell. Its steps also go to logger.
func NewReport(logger *slog.Logger) *Report {
	return &Report{begun: time.Now(), logger: logger, alarms: map[Alarm]string{}}
}

func oneLine(format string, args ...any) string {
	return strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ")
}

// Note records a step.
func (r *Report) Note(format string, args ...any) {
	line := fmt.Sprintf("%6.1fs %s", time.Since(r.begun).Seconds(), oneLine(format, args...))
	r.logger.Warn("table: " + line)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steps = append(r.steps, line)
}

// Raise records a violation.
func (r *Report) Raise(kind Alarm, format string, args ...any) {
	r.Note("alarm: %s", kind)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.alarms[kind] == "" {
		r.alarms[kind] = oneLine(format, args...)
	}
}

// Result returns what has been recorded.
func (r *Report) Result(summary string) Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Result{Summary: summary, Alarms: maps.Clone(r.alarms), Steps: slices.Clone(r.steps)}
}

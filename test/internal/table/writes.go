package table

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"
)

// WriteLog records every command that was sent.
type WriteLog struct {
	mu  sync.Mutex
	all []*Write
}

// Write is a command that was sent.
type Write struct {
	group string
	// Mark is the [Item].Mark of the command.
	Mark string
	// acknowledged is zero unless the client has learned that the command has succeeded.
	acknowledged time.Time
	// MayBeGone is true if a restore may have undone the command, and MustBeGone if a restore has.
	MayBeGone, MustBeGone bool
}

// WasAcknowledgedBefore reports whether the client knew before t that the command had succeeded.
func (c *Write) WasAcknowledgedBefore(t time.Time) bool {
	return !c.acknowledged.IsZero() && c.acknowledged.Before(t)
}

// IsIn reports whether a backup has the command.
func (c *Write) IsIn(backup []byte) bool { return bytes.Contains(backup, []byte(c.Mark)) }

// Add records a command that is about to be sent to a group.
func (l *WriteLog) Add(group string) *Write {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &Write{group: group, Mark: fmt.Sprintf("(%s:%d)", group, len(l.all))}
	l.all = append(l.all, c)
	return c
}

// Acknowledge records that the command has succeeded.
func (l *WriteLog) Acknowledge(c *Write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.acknowledged = time.Now()
}

// Fork records that a new group begins with a copy of another group's state.
func (l *WriteLog) Fork(from, to string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.all {
		if c.group == from {
			inherited := *c
			inherited.group = to
			l.all = append(l.all, &inherited)
		}
	}
}

// Of yields the writes of a group, under the lock.
func (l *WriteLog) Of(group string) iter.Seq[*Write] {
	return func(yield func(*Write) bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, c := range l.all {
			if c.group == group && !yield(c) {
				return
			}
		}
	}
}

// ErrWrongState marks the errors of [WriteLog.Check].
var ErrWrongState = errors.New("wrong state")

// Check compares the marks that a source has returned with the writes of a group. begun is when the source was asked.
func (l *WriteLog) Check(group, source string, marks []string, begun time.Time) error {
	times := map[string]int{}
	for _, mark := range marks {
		times[mark]++
	}
	for c := range l.Of(group) {
		n, isDue := times[c.Mark], c.WasAcknowledgedBefore(begun) && !c.MayBeGone
		if n > 1 || (n == 0 && isDue) || (n > 0 && c.MustBeGone) {
			return fmt.Errorf("%w: %s has the write %s %d times", ErrWrongState, source, c.Mark, n)
		}
		delete(times, c.Mark)
	}
	if len(times) > 0 {
		return fmt.Errorf("%w: %s has the writes %v, which were not sent to its group", ErrWrongState, source, slices.Sorted(maps.Keys(times)))
	}
	return nil
}

package history

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// call records one request in a test with many groups, such as a write or a group's deletion, and the outcome that its
// caller saw.
type call struct {
	kind kind
	name raft.GroupID
	via  raft.PeerID
	// began and ended are measured from the start of the test run, and no two such times are equal. While the call is
	// in progress, ended is the maximum duration.
	began, ended time.Duration
	// clock is the exact time at which the call began. In contrast, call.began may be shifted by nanoseconds to make it
	// unique.
	clock time.Time
	err   error
	// noGroup is true if err says that there is no such group.
	noGroup bool

	// item is the unique number that the call appends to the group's list, if the call is a write.
	item int
	// appliedOn lists the machines whose state machines have applied this call, if it is a write.
	appliedOn []raft.PeerID
	// items is the group's state, a list of numbers, as returned by a read or write.
	items []int

	// archive is the result of a backup.
	archive []byte
	// source is the backup call whose archive a restore uses.
	source *call
	// hold is true for a restore that suspends the group's side effects.
	hold bool
}

type kind string

const (
	write     kind = "write"
	read      kind = "read"
	staleRead kind = "stale read"
	creation  kind = "creation"
	deletion  kind = "deletion"
	backup    kind = "backup"
	restoring kind = "restore"
	// spoiling is a write whose command deliberately fails halfway through being applied.
	spoiling kind = "failing write"
	// recovery is a pseudo-call that marks a period in which a group may lose data. Either the group has lost its
	// majority, or forcibly removed voters are running again.
	recovery kind = "recovery"
)

const never = time.Duration(math.MaxInt64)

func (c *call) String() string {
	result := fmt.Sprint(c.items)
	switch {
	case c.err != nil:
		result = c.err.Error()
	case !c.hasState():
		result = "done"
	}
	return fmt.Sprintf("the %s of %s via %s (%.3f to %.3f: %s)", c.kind, c.name, c.via,
		c.began.Seconds(), c.ended.Seconds(), result)
}

func (c *call) succeeded() bool { return c.ended != never && c.err == nil }

// refused reports whether the caller was told that the call has had no effect.
func (c *call) refused() bool { return c.err != nil && raft.OutcomeOf(c.err) == raft.NotAppended }

// hasState reports whether the call has returned the group's state, as every successful read or write does.
func (c *call) hasState() bool  { return c.isCurrent() || (c.succeeded() && c.kind == staleRead) }
func (c *call) isCurrent() bool { return c.succeeded() && (c.kind == write || c.kind == read) }

// record lists all calls to one group name, in the order in which they began.
type record []*call

// until returns the latest time at which c may take effect. A failed call may still do so until a later call of the
// same kind succeeds.
func (r record) until(c *call) time.Duration {
	if c.err == nil {
		return c.ended
	}
	end := never
	for _, again := range r {
		if again.kind == c.kind && again.began > c.ended && again.succeeded() {
			end = min(end, again.ended)
		}
	}
	return end
}

// during returns the calls of the given kinds that may have taken effect between from and to.
func (r record) during(from, to time.Duration, kinds ...kind) (list record) {
	for _, c := range r {
		if slices.Contains(kinds, c.kind) && c.began < to && !c.refused() && r.until(c) > from {
			list = append(list, c)
		}
	}
	return list
}

// resets returns the deletions, restores and recoveries that may have replaced the group's state in the given interval.
func (r record) resets(from, to time.Duration) record {
	return r.during(from, to, deletion, restoring, recovery)
}

// acknowledged returns the newest state that a write or linearizable read returned before c began, which c must
// therefore see. It ignores states that a deletion, restore or recovery may have replaced before c ended.
func (r record) acknowledged(c *call) (items []int) {
	for _, a := range r {
		if a.isCurrent() && a.ended < c.began && len(a.items) > len(items) &&
			len(r.resets(a.began, c.ended)) == 0 {
			items = a.items
		}
	}
	return items
}

func extends(items, prefix []int) bool {
	return len(items) >= len(prefix) && slices.Equal(items[:len(prefix)], prefix)
}

// related reports whether two states come from the same group. A state is an append-only list of unique numbers, so the
// first one identifies the group.
func related(a, b []int) bool { return len(a) > 0 && len(b) > 0 && a[0] == b[0] }

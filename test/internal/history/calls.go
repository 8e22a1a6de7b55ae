package history

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// call is something that was done to a name of a [Directed] system, as its caller has seen it.
type call struct {
	kind         kind
	name         raft.GroupID
	via          raft.PeerID
	began, ended time.Duration // no two calls share a moment; ended is never while it runs
	clock        time.Time     // when it began; began may be nanoseconds later, to order calls
	err          error
	noGroup      bool // err says that there is no such group

	item  int   // that a write appends
	items []int // the state that a write has left, or a read has found

	archive []byte // that a backup has returned
	source  *call  // the backup of a restore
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
	// spoiling is a write that fails halfway.
	spoiling kind = "failing write"
	// recovery lasts while a group has lost its majority, and again while that runs after all.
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

// hasState reports whether the call has returned a state, and isCurrent whether that must be the
// latest one.
func (c *call) hasState() bool  { return c.isCurrent() || c.succeeded() && c.kind == staleRead }
func (c *call) isCurrent() bool { return c.succeeded() && (c.kind == write || c.kind == read) }

// record is the calls for one name, in the order in which they began.
type record []*call

// until returns how long a call may have an effect. The system may complete one that has failed, so
// that lasts until it was repeated with success.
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

// during returns the calls of some kinds that may have had an effect between two moments.
func (r record) during(from, to time.Duration, kinds ...kind) (list record) {
	for _, c := range r {
		if slices.Contains(kinds, c.kind) && c.began < to && !c.refused() && r.until(c) > from {
			list = append(list, c)
		}
	}
	return list
}

// resets returns the calls that may have replaced the state between two moments.
func (r record) resets(from, to time.Duration) record {
	return r.during(from, to, deletion, restoring, recovery)
}

// acknowledged returns the state that the group must have had at least, throughout a call.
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

// related reports whether two states stem from one group. Each item is written once.
func related(a, b []int) bool { return len(a) > 0 && len(b) > 0 && a[0] == b[0] }

package calltime

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const (
	// longUse is how long a use must last to be remembered. Shorter ones would push out those that explain a slow call.
	longUse = 10 * time.Millisecond
	// maxLongUses limits how many finished uses a History remembers.
	maxLongUses = 32
	// maxGap is the longest pause between two uses that may be remembered as one.
	maxGap = time.Millisecond
)

// Kind says what has used the state or the disk. It is shown to users.
type Kind string

// The kinds of use.
const (
	ByCommand Kind = "command"
	ByQuery   Kind = "query"
	ByTrial   Kind = "trial of"
	ByMachine Kind = "the state machine's" // Snapshot, Digest or Restore
	ByLog     Kind = "a write to the log"
)

// Use is one occupation of a group's state, or of the disk.
type Use struct {
	Kind  Kind
	Name  string
	Index raft.Index // the entry of a command or of its trial
	// IsAlarm is set for the command of a typed.Alarm.
	IsAlarm bool
	Span
}

// user describes who has made the use, such as "query list".
func (u *Use) user() string {
	if u.Name == "" {
		return string(u.Kind)
	}
	return string(u.Kind) + " " + u.Name
}

// History records the uses that are under way, and the latest long ones. Its methods may be called concurrently, unless
// they say otherwise. The zero value is ready, and the methods that record do nothing on a nil History.
type History struct {
	// queries records the running queries while it has room, so that they share no lock.
	queries [querySlots]querySlot

	mu sync.Mutex
	// running has a slot for each concurrent use. An unused slot is zero, and is listed in free.
	running []Use
	free    []int
	// long holds the finished uses that lasted at least longUse, the oldest first.
	long []Use
	// commandTime is the duration of all committed commands, and commands is their number.
	commandTime time.Duration
	commands    uint64
	// costs has an entry for each command that is not quick, and hasCosts is set unless it is empty.
	costs    map[string]cost
	hasCosts atomic.Bool
	// busy is the total duration of the runs that were added to costs, and stalled is the part that stalls have taken.
	busy, stalled atomic.Int64
	quick         streak
	// commandBegun is when the committed command that is running began, or 0.
	commandBegun atomic.Int64

	// batch holds when each command of the latest batch ran, in log order. Only the applier's goroutine uses it.
	batch []ranCommand
}

type ranCommand struct {
	index raft.Index
	Span
}

// Begin records that a use has begun, at u.Begun. Pass the result to End.
func (h *History) Begin(u Use) (slot int) {
	if h == nil {
		return 0
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if u.Kind == ByCommand {
		h.commandBegun.Store(int64(u.Begun))
	}
	if last := len(h.free) - 1; last >= 0 {
		slot, h.free = h.free[last], h.free[:last]
		h.running[slot] = u
		return slot
	}
	h.running = append(h.running, u)
	return len(h.running) - 1
}

// End records that a use has ended. For a command, only the applier's goroutine may call it.
func (h *History) End(slot int, now time.Duration) {
	if h == nil {
		return
	}
	if slot < 0 {
		h.endQuery(&h.queries[^slot], now)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	u := &h.running[slot]
	u.Ended = now
	h.remember(u)
	h.addCost(u)
	if u.Kind == ByCommand {
		h.commandBegun.Store(0)
		h.quick.add(sample{1, u.Length()})
		h.batch = append(h.batch, ranCommand{u.Index, u.Span})
		h.commandTime += u.Length()
		h.commands++
	}
	*u, h.free = Use{}, append(h.free, slot)
	// Don't keep the slots of a burst of queries for ever.
	if len(h.free) == len(h.running) && len(h.running) > maxLongUses {
		h.running, h.free = nil, nil
	}
}

// CommandTotals returns the duration and the number of all committed commands that have run.
func (h *History) CommandTotals() (time.Duration, uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.commandTime, h.commands
}

func (h *History) remember(u *Use) {
	if u.Length() < longUse {
		return
	}
	if len(h.long) == maxLongUses {
		h.makeRoom()
	}
	h.long = append(h.long, *u)
}

// makeRoom joins two uses of one user that follow each other without a pause, so that a backlog of any length can still
// be blamed on its command. If there are no such uses, it forgets the oldest one.
func (h *History) makeRoom() {
	drop := 0
	for i := 1; i < len(h.long); i++ {
		a, b := &h.long[i-1], &h.long[i]
		if a.Kind == b.Kind && a.Name == b.Name && b.Begun-a.Ended <= maxGap {
			a.Index, a.Span = 0, Span{min(a.Begun, b.Begun), max(a.Ended, b.Ended)}
			drop = i
			break
		}
	}
	h.long = slices.Delete(h.long, drop, drop+1)
}

// BeginBatch forgets the previous batch of commands. Only the applier's goroutine may call it.
func (h *History) BeginBatch(commands int) {
	if h == nil {
		return
	}
	h.batch = h.batch[:0]
	if cap(h.batch) > 16*max(commands, 4) {
		h.batch = nil
	}
}

// InBatch returns when the method of a command in the latest batch ran, or the zero Span. Only the applier's goroutine
// may call it.
func (h *History) InBatch(index raft.Index) Span {
	i, found := slices.BinarySearchFunc(h.batch, index, func(c ranCommand, index raft.Index) int {
		return cmp.Compare(c.index, index)
	})
	if !found {
		return Span{}
	}
	return h.batch[i].Span
}

// during returns the long uses that overlap a period. Uses that are still under way count as ending with the period.
func (h *History) during(period Span) (all []Use) {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, u := range h.long {
		if u.overlap(period) > 0 {
			all = append(all, u)
		}
	}
	for u := range h.underWay {
		u.Ended = period.Ended
		if u.Length() >= longUse {
			all = append(all, u)
		}
	}
	return all
}

// underWay yields the uses that have not ended. The caller holds h.mu.
func (h *History) underWay(yield func(Use) bool) {
	for _, u := range h.running {
		if u.Kind != "" && !yield(u) {
			return
		}
	}
	for i := range h.queries {
		if u, ok := h.queries[i].load(); ok && !yield(u) {
			return
		}
	}
}

// OldestMethod describes the command, trial or query that has been running the longest, and returns for how long. That
// is 0 if none is running.
func (h *History) OldestMethod(now time.Duration) (user string, age time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	oldest := Use{Span: Span{Begun: now}}
	for u := range h.underWay {
		if u.Kind != ByMachine && u.Begun < oldest.Begun {
			oldest = u
		}
	}
	return oldest.user(), now - oldest.Begun
}

// RunningTrial returns the trial that is running, if there is one.
func (h *History) RunningTrial() (trial Use, running bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, u := range h.running {
		if u.Kind == ByTrial {
			return u, true
		}
	}
	return Use{}, false
}

package logmanager

import (
	"cmp"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Reclaim does one step towards freeing the oldest segment, if the log has grown to more than twice
// its live entries plus two segments. A step copies up to 1 MiB of entries to the end of the log,
// whether their groups run or not. Call it after each Write and Remove, now and then while idle,
// and again while more is true. It costs next to nothing if there is nothing to do.
//
// The returned groups, largest first, should take a snapshot and drop their trailing entries. They all have entries in
// the oldest segment. Normally only groups that are too large to be worth copying are returned. Smaller groups may be
// returned too if the disk is nearly full, or if the live entries fill 64 segments. If a large group takes no snapshot,
// its entries are copied once the log exceeds three times its live entries plus four segments. The caller must not
// change the slice.
//
// After an error, the store has failed. A lack of space is not an error: the step is postponed.
func (s *Shared) Reclaim() (snapshot []raft.GroupID, more bool, err error) {
	s.updatePlan()
	// A Write has failed halfway with ErrAgain. Don't write anything else until it has been retried.
	if s.done != (step{}) {
		return s.plan.snapshot, false, s.failed
	}
	step := s.moveSome
	if s.purge.requested > 0 && s.roomForMoves() >= 2*s.fullSegmentBytes() {
		step = s.beginPurge
	}
	if err := s.change(step); errors.Is(err, ErrAgain) {
		return s.plan.snapshot, false, nil
	} else if err != nil {
		return nil, false, err
	}
	s.updatePlan()
	return s.plan.snapshot, len(s.plan.moves) > 0, nil
}

// plan lists the groups whose entries must be copied, and those that should take a snapshot, to free the oldest
// segment. Computing it visits all groups, so it is cached. It is recomputed when a segment is started or removed, when
// entries are removed from a group, and when the free space halves or doubles.
type plan struct {
	valid bool
	// room is the disk space that was available for copying entries when the plan was computed.
	room     int64
	moves    []*sharedGroup
	snapshot []raft.GroupID

	// horizon is the number of the newest segment that has received an ordinary write, as opposed to copies made by
	// Reclaim. Reclaim copies entries only out of older segments, or it would copy its own copies forever. atHorizon is
	// true if no older segment is left.
	horizon   uint64
	atHorizon bool
}

const (
	// moveOverhead is the maximum number of bytes of metadata that Reclaim writes when it copies a group's entries.
	moveOverhead = 300
	// crowdedSegments is how many segments the live entries may fill before groups are asked to snapshot early. With
	// thousands of groups, the per-group thresholds alone would allow a log that takes an hour to open.
	crowdedSegments = 64
)

// smallBytes returns the size up to which a group's log counts as small. To free a segment, Reclaim copies the entries
// of small logs, which is assumed to be cheaper than asking for a snapshot.
func (s *Shared) smallBytes() int64 { return s.spares.maker.maxSize / 16 }

// fullSegmentBytes returns the size of a segment once segments have reached their full size.
func (s *Shared) fullSegmentBytes() int64 { return max(s.spares.maker.maxSize, 2*s.opening) }

func (s *Shared) updatePlan() {
	p, room := &s.plan, max(s.roomForMoves(), 0)
	held := s.segments[0].number >= p.horizon
	if p.valid && p.atHorizon == held && room >= p.room/2 && room/2 <= p.room {
		return
	}
	*p = plan{valid: true, room: room, horizon: p.horizon, atHorizon: held}
	if len(s.segments) > 1 {
		s.makePlan()
	}
	if !slices.Contains(p.moves, s.move.group) {
		s.move = move{}
	}
}

func (s *Shared) makePlan() {
	p, unit := &s.plan, s.fullSegmentBytes()
	live, holders := s.survey()
	size, slack := totalSize(s.segments)-s.last().size, 2*unit
	tight, crowded := p.room < slack, live > crowdedSegments*unit
	if tight {
		slack = 0
	}
	wasteful, overdue := size > 2*live+slack, size > 3*live+2*slack
	var asked []*sharedGroup
	cost := -s.move.copy.extentBytes
	for _, g := range holders {
		large := g.bytes() > s.smallBytes()
		if tight || wasteful && large || (wasteful || s.purging()) && g.unreadable ||
			crowded && 2*g.bytes() >= live/int64(len(s.groups)) {
			asked = append(asked, g)
		}
		if !g.unreadable && (overdue || wasteful && !large || s.purging()) {
			p.moves = append(p.moves, g)
			cost += g.bytes() + moveOverhead
		}
	}
	// Copy the entries of all planned groups or of none, because a partly emptied segment can't be freed.
	if p.atHorizon || cost > p.room {
		p.moves = nil
	}
	slices.SortFunc(asked, func(a, b *sharedGroup) int {
		return cmp.Or(cmp.Compare(b.bytes(), a.bytes()), cmp.Compare(a.slot, b.slot))
	})
	for _, g := range asked {
		p.snapshot = append(p.snapshot, g.id)
	}
}

// survey returns the size of the live entries of all groups, including the overhead of copying them. It also returns
// the groups that have entries in the oldest segment.
func (s *Shared) survey() (live int64, holders []*sharedGroup) {
	for _, g := range s.groups {
		if len(g.extents) == 0 {
			continue
		}
		live += g.bytes() + moveOverhead
		if g.extents[0].isIn(s.segments[0]) {
			holders = append(holders, g)
		}
	}
	return live, holders
}

// oldestSegmentOf returns the position of the oldest segment that a group needs.
func (s *Shared) oldestSegmentOf(g *sharedGroup) int {
	switch {
	// Keep the segment with the group's corrupt batch. It is the only evidence of the loss, so without it the group
	// would look intact after a restart.
	case g.damagedIn > 0:
		return int(g.damagedIn - s.segments[0].number)
	case len(g.extents) > 0:
		return g.extents[0].in(s.segments)
	}
	return len(s.segments) - 1
}

func (s *Shared) retireFront() {
	s.mayRetire = false
	n := len(s.segments) - 1
	for i := 0; i < len(s.groups) && n > 0; i++ {
		n = min(n, s.oldestSegmentOf(s.groups[i]))
	}
	s.oldestNeeded = n
	for n > 0 && !s.segments[n].hasOpening {
		n-- // the log must begin with an opening batch, which has the state of all groups
	}
	front := s.segments[0].number
	if n = int(s.barriers.before(front+uint64(n)) - front); n == 0 {
		return
	}
	s.oldestNeeded, s.barriers = s.oldestNeeded-n, s.barriers.from(s.segments[n].number)
	superfluous := s.segments[:n]
	s.segments, s.plan.valid = slices.Clone(s.segments[n:]), false
	s.publish()
	s.retired.add(superfluous)
	s.preparer.notify()
}

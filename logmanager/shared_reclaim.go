package logmanager

import (
	"cmp"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Reclaim does one step of garbage collection. It copies up to 1 MiB of live (uncompacted) entries to the end of the
// log, so that the oldest segment can be deleted. That works for stopped groups too. Copying starts when the log
// exceeds twice the size of its live entries, plus two segments.
//
// Call Reclaim after each Write and Remove, periodically while idle, and again whenever it returns more == true. It is
// very cheap if there is nothing to do.
//
// The result lists groups with entries in the oldest segment, largest first. Each should take a snapshot and compact
// its log up to that snapshot. The caller must not change the slice. Normally the list has only groups that are too
// large to be worth copying. It may include smaller groups if the disk is nearly full, or if the live entries fill 64
// segments. If a large group takes no snapshot, it is copied after all, once the log exceeds three times its live
// entries plus four segments.
//
// After an error, the store has failed. A lack of space is not an error: the step is postponed.
func (s *Shared) Reclaim() (snapshot []raft.GroupID, more bool, err error) {
	s.updatePlan()
	// A Write failed halfway with ErrAgain. Write nothing until the caller has retried it.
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

// plan says how to free the oldest segment: which groups' entries to copy out of it, and which groups to ask for a
// snapshot.
//
// The plan is cached, because computing it visits all groups. It is recomputed when a segment is started or deleted,
// when a group drops entries, and when the free space halves or doubles.
type plan struct {
	valid bool
	// room is the available disk space at the time of planning. The plan is recomputed when that space halves or
	// doubles.
	room     int64
	moves    []*sharedGroup
	snapshot []raft.GroupID

	// horizon is the number of the last segment that received anything other than Reclaim's copies. Only older segments
	// are garbage collected, or an idle log could copy the same entries forever. atHorizon is true if no older segment
	// is left.
	horizon   uint64
	atHorizon bool
}

const (
	// moveOverhead is the maximum number of bytes of metadata that Reclaim writes when it copies a group's entries.
	moveOverhead = 300
	// Once uncompacted entries fill crowdedSegments segments, groups are asked to take snapshots early. Otherwise a log
	// shared by thousands of groups could grow until it takes an hour to open.
	crowdedSegments = 64
)

// smallBytes returns the log size up to which copying a group's entries out of an old segment is considered cheaper
// than taking a snapshot.
func (s *Shared) smallBytes() int64 { return s.spares.maker.maxSize / 16 }

// fullSegmentBytes returns the largest size of a new segment. It exceeds the configured maximum if the metadata at the
// start of each segment needs the space.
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
		if tight || (wasteful && large) || ((wasteful || s.purging()) && g.unreadable) ||
			(crowded && 2*g.bytes() >= live/int64(len(s.groups))) {
			asked = append(asked, g)
		}
		if !g.unreadable && (overdue || (wasteful && !large) || s.purging()) {
			p.moves = append(p.moves, g)
			cost += g.bytes() + moveOverhead
		}
	}
	// Don't copy entries out of the oldest segment if the last Write went to it, or if they don't all fit on the disk.
	// A partial copy would free nothing.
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

// oldestSegmentOf returns the index in s.segments of the oldest segment that g still needs.
func (s *Shared) oldestSegmentOf(g *sharedGroup) int {
	switch {
	// If the group has a corrupt batch, keep that batch's segment. Otherwise a restart would find no corruption, and
	// would take the incomplete log for intact.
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
		// Keep one more segment, because the oldest remaining segment must begin with a checkpoint of all groups.
		n--
	}
	front := s.segments[0].number
	n = int(s.barriers.before(front+uint64(n)) - front)
	if n == 0 {
		return
	}
	s.oldestNeeded, s.barriers = s.oldestNeeded-n, s.barriers.from(s.segments[n].number)
	superfluous := s.segments[:n]
	s.segments, s.plan.valid = slices.Clone(s.segments[n:]), false
	s.publish()
	s.retired.add(superfluous)
	s.preparer.notify()
}

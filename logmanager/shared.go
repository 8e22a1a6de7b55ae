package logmanager

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// Shared is the log of a Host: a [Store] for thousands of groups, in version 2 of the format. Unlike in [Segments], a
// group can be removed, an idle group does not prevent the removal of old segments (see [Shared.Reclaim]), and a
// corrupt batch affects only its own group. The in-memory index takes 16 bytes for each write of entries, until they
// are compacted or moved.
//
// Only the goroutine that calls Write calls Admit, Remove, Reclaim, Purge, Compact, Room and Check.
type Shared struct {
	stream

	// mu guards the state that readers see, all of which is durable. It is never held during I/O.
	mu       sync.RWMutex
	visible  map[raft.GroupID]*sharedGroup // readers look only at sharedGroup.durable
	readable []*segment                    // oldest first
	// notes maps each durably removed group to the note that was passed to Remove.
	notes map[raft.GroupID]string

	// The fields below belong to the goroutine that writes.

	groups     []*sharedGroup // in a deterministic order
	byID       map[raft.GroupID]*sharedGroup
	byNumber   map[uint32]*sharedGroup
	lastNumber uint32
	tombstones tombstones
	dirty      []*sharedGroup // groups with changes that readers don't see yet
	barriers   barriers
	move       move
	plan       plan
	purge      purge
	admitted   map[raft.GroupID]projectedLog // scratch space for Admit

	// oldestNeeded caches the position in s.segments of the oldest segment that some group still needs. retireFront
	// computes it. It need not be recomputed until entries are removed from a group that needs this segment.
	oldestNeeded int
}

var (
	_ BoundedStore = (*Shared)(nil)
	_ CheckedStore = (*Shared)(nil)
)

// sharedGroup is the writer's view of a group, including changes that are not durable yet.
type sharedGroup struct {
	groupLog
	// durable is the version of the group's log that readers see. It excludes changes that are not synced yet.
	// Shared.mu guards it.
	durable groupLog

	id      raft.GroupID
	slot    int  // the group's position in Shared.groups
	dirty   bool // the group is in Shared.dirty
	removed bool

	// skipping is true if replay has missed a batch of the group. Replay then ignores the group's records until it
	// finds one with the complete state.
	skipping bool
	// damagedIn is the number of the segment in which a corrupt batch of this group was found, or 0 if there is none.
	// It is reset to 0 once a new segment records that the group's log is lost.
	damagedIn uint64
	// unreadable is set if Reclaim has failed to read the group's entries for copying. Reclaim does not try again until
	// some of the entries have been removed.
	unreadable bool
}

// OpenShared is like [OpenSegments], but opens a shared log. Each of the two functions rejects the other's directory
// with [raft.ErrFormat].
//
// Damage that concerns one group is no error here. Load and Read return [raft.ErrCorrupt] for that
// group, until it is removed.
func OpenShared(files FS, dir string, o SegmentOptions) (*Shared, error) {
	s := &Shared{}
	if err := s.load(files, dir, o, &hostDialect); err != nil {
		return nil, err
	}
	s.opening, s.mayRetire = segmentHead+s.openingBytes(), true
	s.plan.horizon = s.last().number
	return s, nil
}

// load initializes s from the log in dir.
func (s *Shared) load(files FS, dir string, o SegmentOptions, d *dialect) error {
	if size := max(o.FirstSegmentBytes, o.MaxSegmentBytes); size > d.maxSegmentBytes {
		return fmt.Errorf("log store: segments of %d bytes are too large, the limit is %d",
			size, d.maxSegmentBytes)
	}
	*s = Shared{
		visible: map[raft.GroupID]*sharedGroup{}, notes: map[raft.GroupID]string{},
		byID: map[raft.GroupID]*sharedGroup{}, byNumber: map[uint32]*sharedGroup{},
		tombstones:   tombstones{notes: map[raft.GroupID]string{}},
		admitted:     map[raft.GroupID]projectedLog{},
		oldestNeeded: math.MaxInt,
	}
	if err := s.init(files, dir, o, d, s); err != nil {
		return err
	}
	s.publish()
	return nil
}

// Prepare is like [Segments.Prepare].
func (s *Shared) Prepare() error { return s.prepare() }

// Close is like [Segments.Close].
func (s *Shared) Close() error { return s.close() }

// Check implements [CheckedStore].
func (s *Shared) Check() error { return s.check() }

// electionBytes is the space reserved for each group. It is enough for three elections.
const electionBytes = 1 << 10

// Room implements [BoundedStore], for all groups together. The result excludes space that is reserved so that every
// group can still elect a leader. It also excludes working space for [Shared.Reclaim]: an eighth of the log's size, but
// at most one segment.
func (s *Shared) Room() int64 {
	if s.room() == math.MaxInt64 {
		return math.MaxInt64
	}
	moves := min(totalSize(s.segments)/8, s.spares.maker.maxSize)
	return max(s.roomForMoves()-moves, 0)
}

func (s *Shared) roomForMoves() int64 { return s.room() - electionBytes*int64(len(s.groups)) }

// Load returns the durable state of a group, or a zero Stored if the group was removed.
func (s *Shared) Load(id raft.GroupID) (Stored, error) {
	l, _ := s.view(id)
	return Stored{
		HardState: l.hard, Base: l.base, Last: l.last, Sizes: l.sizes(),
		Runs: slices.Clone(l.runs), Configurations: slices.Clone(l.configurations),
	}, l.damage
}

// view returns the durable log of a group, and the segments that its extents refer to.
func (s *Shared) view(id raft.GroupID) (groupLog, []*segment) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.visible[id]; g != nil {
		return g.durable, s.readable
	}
	return groupLog{}, s.readable
}

// Groups returns the sorted ids of the groups in the store, including damaged groups and excluding removed groups.
func (s *Shared) Groups() []raft.GroupID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.visible))
}

// GroupBytes returns the encoded size of a group's entries. The result is an estimate if a write has been only partly
// compacted or truncated.
func (s *Shared) GroupBytes(id raft.GroupID) int64 {
	l, _ := s.view(id)
	return l.bytes()
}

// Usage says how large a [Shared] log is.
type Usage struct {
	Groups   int // the number of groups, not counting removed groups
	Segments int // the number of files, not counting the preallocated next one or those about to be removed
	// Bytes is the total size of the files that the field Segments counts.
	Bytes     int64
	LiveBytes int64 // the sum of [Shared.GroupBytes]
}

// Usage adds up the sizes of all groups and segments.
func (s *Shared) Usage() Usage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	u := Usage{Groups: len(s.visible), Segments: len(s.readable), Bytes: totalSize(s.readable)}
	for _, g := range s.visible { // order: a sum does not depend on the order of iteration
		u.LiveBytes += g.durable.bytes()
	}
	return u
}

func totalSize(segments []*segment) (n int64) {
	for _, seg := range segments {
		n += seg.size
	}
	return n
}

// markDirty notes that g has changed, so that the change is made visible to readers once it is durable.
func (s *Shared) markDirty(g *sharedGroup) {
	if !g.dirty {
		g.dirty = true
		s.dirty = append(s.dirty, g)
	}
}

func (s *Shared) publish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readable = s.segments
	for _, g := range s.dirty {
		switch {
		case g.removed:
			// If a group with the same id has been created since, a later iteration of this loop adds it again.
			delete(s.visible, g.id)
		case g.durable.number == 0:
			s.visible[g.id] = g
		}
		g.durable, g.dirty = g.groupLog, false
	}
	clear(s.dirty)
	s.dirty = s.dirty[:0]
	s.tombstones.publish(s.notes)
}

func (s *Shared) addGroup(number uint32, id raft.GroupID) *sharedGroup {
	g := &sharedGroup{id: id, slot: len(s.groups)}
	g.number, s.lastNumber = number, max(s.lastNumber, number)
	s.groups, s.byID[id], s.byNumber[number] = append(s.groups, g), g, g
	s.tombstones.drop(id)
	s.markDirty(g)
	return g
}

package logmanager

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// Shared is the log of a Host: a [Store] for thousands of groups, in version 2 of the format.
// Unlike [Segments] it can remove a group, a quiet group does not keep old segments from being
// removed (see [Shared.Reclaim]), and damage to a group's batch costs that group only. Its index
// takes 16 bytes for each write of entries, until they are compacted or moved.
//
// Only the goroutine that calls Write calls Admit, Remove, Reclaim, Purge, Compact, Room and Check.
type Shared struct {
	stream

	// mu guards what readers see, which is durable. It is never held during I/O.
	mu       sync.RWMutex
	visible  map[raft.GroupID]*sharedGroup // readers look only at sharedGroup.durable
	readable []*segment                    // oldest first
	notes    map[raft.GroupID]string

	// The fields below belong to the goroutine that writes.

	groups     []*sharedGroup // in an order that depends only on the calls so far
	byID       map[raft.GroupID]*sharedGroup
	byNumber   map[uint32]*sharedGroup
	lastNumber uint32
	tombstones tombstones
	dirty      []*sharedGroup // to be published
	barriers   barriers
	move       move
	plan       plan
	purge      purge
	admitted   map[raft.GroupID]outcome // only during Admit

	// oldestNeeded is the position of the oldest segment that a group needed when all were last asked.
	// They need not be asked again until such a group shrinks.
	oldestNeeded int
}

var (
	_ BoundedStore = (*Shared)(nil)
	_ CheckedStore = (*Shared)(nil)
)

// sharedGroup is a group as the writer knows it: with everything in the stream, durable or not.
type sharedGroup struct {
	groupLog
	durable groupLog // as last published; guarded by Shared.mu

	id      raft.GroupID
	slot    int  // in Shared.groups
	dirty   bool // it is in Shared.dirty
	removed bool

	skipping   bool   // replay has missed a batch, and ignores records until one has the whole state
	damagedIn  uint64 // the segment with damage that no opening has recorded yet; 0: none
	unreadable bool   // a move has found damage, and no entry was removed since
}

// OpenShared is [OpenSegments] for a shared log. Each of the two refuses the other's directory with
// [raft.ErrFormat].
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

// load makes a zero Shared the log in dir.
func (s *Shared) load(files FS, dir string, o SegmentOptions, d *dialect) error {
	if size := max(o.FirstSegmentBytes, o.MaxSegmentBytes); size > d.maxSegmentBytes {
		return fmt.Errorf("log store: segments of %d bytes are too large, the limit is %d",
			size, d.maxSegmentBytes)
	}
	*s = Shared{
		visible: map[raft.GroupID]*sharedGroup{}, notes: map[raft.GroupID]string{},
		byID: map[raft.GroupID]*sharedGroup{}, byNumber: map[uint32]*sharedGroup{},
		tombstones:   tombstones{notes: map[raft.GroupID]string{}},
		admitted:     map[raft.GroupID]outcome{},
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

// electionBytes is the room that is kept for each group: enough for three elections.
const electionBytes = 1 << 10

// Room implements [BoundedStore], for all groups together. It leaves out a reserve with which every
// group can still elect a leader, and one for moves: an eighth of the log, up to a segment.
func (s *Shared) Room() int64 {
	if s.room() == math.MaxInt64 {
		return math.MaxInt64
	}
	moves := min(totalSize(s.segments)/8, s.spares.maker.most)
	return max(s.roomForMoves()-moves, 0)
}

func (s *Shared) roomForMoves() int64 { return s.room() - electionBytes*int64(len(s.groups)) }

// Load returns what is durable of a group; a zero Stored if it was removed.
func (s *Shared) Load(id raft.GroupID) (Stored, error) {
	l, _ := s.view(id)
	return Stored{
		HardState: l.hard, Base: l.base, Last: l.last, Sizes: l.sizes(),
		Runs: slices.Clone(l.runs), Configurations: slices.Clone(l.configurations),
	}, l.damage
}

// view returns what is durable of a group, and the segments that this refers to.
func (s *Shared) view(id raft.GroupID) (groupLog, []*segment) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.visible[id]; g != nil {
		return g.durable, s.readable
	}
	return groupLog{}, s.readable
}

// Groups returns the groups in the store, sorted: damaged ones too, but not removed ones.
func (s *Shared) Groups() []raft.GroupID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.visible))
}

// GroupBytes returns the size of the frames of a group's entries. It is an estimate for a write of
// which only a part was compacted or truncated.
func (s *Shared) GroupBytes(id raft.GroupID) int64 {
	l, _ := s.view(id)
	return l.bytes()
}

// Usage says how large a [Shared] log is.
type Usage struct {
	Groups    int   // without removed ones
	Segments  int   // without the spare, and those that are about to be removed
	Bytes     int64 // of these segments
	LiveBytes int64 // the sum of [Shared.GroupBytes]
}

// Usage adds up the sizes of all groups and segments.
func (s *Shared) Usage() Usage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	u := Usage{Groups: len(s.visible), Segments: len(s.readable), Bytes: totalSize(s.readable)}
	for _, g := range s.visible { // order: a sum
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

// touch notes that a group has changed.
func (s *Shared) touch(g *sharedGroup) {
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
			delete(s.visible, g.id) // a successor with the same id comes later in the list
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
	s.touch(g)
	return g
}

package logmanager

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// Shared is a [Store] for the thousands of groups of a node.Host. It uses version 2 of the log format, and differs from
// [Segments] in three ways. A group can be removed. An idle group does not prevent the deletion of old segments; see
// [Shared.Reclaim]. A corrupt batch affects only its own group.
//
// Each write of entries takes 16 bytes in the in-memory index, until the entries are compacted or Reclaim copies them.
//
// Admit, Remove, Reclaim, Purge, Compact, Room and Check may be called only by the goroutine that calls Write.
type Shared struct {
	stream
	// skipped is the result of SkippedDamage. It does not change once the store is open.
	skipped error

	// mu guards the state that readers see, all of which is durable. It is never held during I/O.
	mu sync.RWMutex
	// visible has the groups that Load and Read can see. Those methods may access only sharedGroup.durable.
	visible map[raft.GroupID]*sharedGroup
	// readable lists the segments that concurrent readers may use, oldest first.
	readable []*segment
	// notes stores the text that the caller passed to Remove, for each durably removed group.
	notes map[raft.GroupID]string

	// The fields below belong to the goroutine that writes.

	// groups lists all groups. Unlike the maps, it can be iterated in a deterministic order.
	groups     []*sharedGroup
	byID       map[raft.GroupID]*sharedGroup
	byNumber   map[uint32]*sharedGroup
	lastNumber uint32
	tombstones tombstones
	dirty      []*sharedGroup // groups with changes that readers don't see yet
	barriers   barriers
	move       move
	plan       plan
	purge      purge
	// sealed is the sequence number of the last batch when a segment was last sealed.
	sealed uint64
	// admitted is a temporary map that calls of Admit reuse.
	admitted map[raft.GroupID]projectedLog

	// oldestNeeded is the index in s.segments of the oldest segment that any group needed at the last retireFront. It
	// is cached to avoid scanning all groups on every compaction, and need not be recomputed until a group that needs
	// this segment loses entries.
	oldestNeeded int
}

var (
	_ BoundedStore = (*Shared)(nil)
	_ CheckedStore = (*Shared)(nil)
)

// sharedGroup is the state of one group as the goroutine that calls Write sees it, including changes that are not
// synced yet.
type sharedGroup struct {
	groupLog
	// durable is the version of the group's log that readers see. It excludes changes that are not synced yet.
	// Shared.mu guards it.
	durable groupLog

	id   raft.GroupID
	slot int // the group's position in Shared.groups
	// dirty is true if the group has changes that readers don't see yet, and is therefore listed in Shared.dirty.
	dirty   bool
	removed bool

	// skipping is true while replay ignores the group's records, because earlier ones are corrupt or deleted. Replay
	// resumes at the next record of the group's full state.
	skipping bool
	// damagedIn is the number of the segment with corrupt data of this group, or 0. That segment is kept until a newer
	// one records that the group's log is lost.
	damagedIn uint64
	// unreadable is true if a read error kept the group's entries from being moved out of an old segment. The move is
	// retried only after the group drops entries.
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
		s.logGuard.Close(context.Background())
		return err
	}
	// The erasure of a new group with the number of a former replica would also erase that replica's entries.
	for _, f := range s.archive.FormerReplicas() {
		s.lastNumber = max(s.lastNumber, f.Number)
	}
	s.publish()
	s.archive.NoteSource(historySource{s})
	return nil
}

// Prepare deletes obsolete segment files, and preallocates the next one; see [Segments.Prepare].
func (s *Shared) Prepare() error { return s.prepare() }

// Close records a clean shutdown, and releases the files and the lock; see [Segments.Close].
func (s *Shared) Close() error {
	defer s.logGuard.Close(context.Background())
	return s.close()
}

// Check implements [CheckedStore].
func (s *Shared) Check() error { return s.check() }

// electionBytes is the disk space reserved per group, so that the group can still elect a leader on a full disk. It
// covers the writes of three elections.
const electionBytes = 1 << 10

// Room implements [BoundedStore], for all groups together. It excludes two reserves: one for the writes of elections,
// and one for [Shared.Reclaim]. The latter is an eighth of the log's size, but at most one segment.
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

// view returns a consistent view for a reader: the in-memory index of a group's durable entries, and the segment files.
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

// GroupBytes returns the encoded size of a group's entries. Sizes are tracked per write, not per entry, so the result
// may be an estimate after a compaction or truncation.
func (s *Shared) GroupBytes(id raft.GroupID) int64 {
	l, _ := s.view(id)
	return l.bytes()
}

// Usage says how large a [Shared] log is.
type Usage struct {
	Groups   int // the number of groups, not counting removed groups
	Segments int // the number of files, not counting the preallocated next one or those about to be removed
	// Bytes is the total size of the segment files in use.
	Bytes     int64
	LiveBytes int64 // the sum of [Shared.GroupBytes]
}

// Usage returns the number of groups and segment files in the log, and their total sizes.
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
			// If the group has been recreated under the same ID, a later iteration of this loop adds it back.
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

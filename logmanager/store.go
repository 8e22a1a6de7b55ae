package logmanager

import (
	"errors"

	"github.com/jraft-go/jraft/raft"
)

// Store keeps the logs and hard states of any number of groups on disk. Both are in one ordered
// stream, so there is nothing to synchronize between them.
//
// Only one goroutine calls Write at a time. Read and Load may be called concurrently with it, and
// by several goroutines.
type Store interface {
	// Load returns what the store has of a group; a zero Stored if the group is unknown.
	Load(group raft.GroupID) (Stored, error)

	// Write carries out the writes in order, and returns when all of them are durable, after a single
	// sync. After an error, unless it is [ErrAgain], each of these writes may or may not be durable,
	// and all later calls fail, because a failed fsync can't be repeated. The store does not keep the
	// slices, nor the entries' data.
	Write(batch []Write) error

	// Read appends the entries from lo to hi, both included, to dst. It stops before their frames
	// exceed maxBytes, but returns at least one entry. The caller owns the entries' data.
	// raft.ErrCompacted: the log begins after lo.
	Read(group raft.GroupID, lo, hi raft.Index, maxBytes int, dst []raft.Entry) ([]raft.Entry, error)

	// Close releases the store's files. No Write may be in progress, and none may follow.
	Close() error
}

// ErrAgain is wrapped by the error of a [Store.Write] that had to stop because the disk is full
// (the error then also wraps [raft.ErrDiskFull]) or because too many files are open. Nothing is
// lost or damaged. The next Write must have the same arguments: it continues where this one
// stopped.
var ErrAgain = errors.New("write incomplete, to be repeated")

// BoundedStore is a [Store] that knows how much space it has left, so that a member can refuse
// commands before the disk is full. Only the goroutine that calls Write calls these methods.
type BoundedStore interface {
	Store
	// Room returns how many more bytes of entries can be written, as far as the store can tell;
	// math.MaxInt64 if the file system reports no size.
	Room() int64
	// Compact does what Write.Compact does. It is called before a Write that ended with [ErrAgain] is
	// repeated, because it may free the space for that.
	Compact(group raft.GroupID, to raft.Index)
}

// CheckedStore is a [Store] that can tell whether a restart would find its files. Writes don't show
// that, because an open file can still be used after its removal.
type CheckedStore interface {
	Store
	// Check returns an error if the files were removed, moved or replaced. Only the goroutine that
	// calls Write calls it.
	Check() error
}

// CompactAhead carries out the compactions that are queued behind a write without space: they are
// what makes space. They concern durable entries only, so the order does not matter.
func CompactAhead(s BoundedStore, queued []Write) {
	for i := range queued {
		if to := queued[i].Compact; to > 0 {
			s.Compact(queued[i].Group, to)
		}
	}
}

// Write is a change of one group's log and hard state. Its parts take effect in the order of the
// fields.
type Write struct {
	Seq       uint64          // the write's number, rising within a group; 0: nothing to write
	Group     raft.GroupID    //
	HardState *raft.HardState // nil: unchanged
	Reset     raft.LogID      // remove all entries: the next one follows this one; zero: no reset
	Truncate  raft.Index      // remove this entry and all after it; 0: none
	Entries   []raft.Entry    // append these; they follow the last entry without a gap
	Compact   raft.Index      // entries up to here may be removed at any time; 0: none
}

func (w *Write) empty() bool {
	return w.HardState == nil && w.Reset == (raft.LogID{}) && w.Truncate == 0 && w.Compact == 0 &&
		len(w.Entries) == 0
}

// Stored is what a store has of one group when a member starts.
type Stored struct {
	HardState      raft.HardState
	Base           raft.LogID   // the entry before the first one; zero while nothing was compacted
	Last           raft.LogID   // the last entry; equal to Base if there is none
	Runs           []Run        // the terms of the entries after Base, oldest first
	Configurations []raft.Entry // all configuration entries in the log, oldest first
	// Sizes has the approximate sizes of the entries, oldest first. It may be nil: then limits in
	// bytes, such as a witness's, count only the entries since the start.
	Sizes []SizeMark
}

// SizeMark says that the entries up to Index take Total bytes, counted from an entry that is the
// same for all marks of a log.
type SizeMark struct {
	Index raft.Index
	Total int64
}

// Empty reports whether the store has nothing of the group, except maybe its incarnation.
func (s *Stored) Empty() bool {
	return s.HardState.Term == 0 && s.HardState.Vote == "" && s.Last == raft.LogID{}
}

// Run is a run of entries with the same term, from First to the next run.
type Run struct {
	First raft.Index
	Term  raft.Term
}

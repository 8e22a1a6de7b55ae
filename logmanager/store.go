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
//
// A method may wait for its disk, but must not block for another reason. While it does, its member stores or sends no entries.
type Store interface {
	// Load returns the stored state of a group, or a zero Stored if the group is unknown.
	Load(group raft.GroupID) (Stored, error)

	// Write executes the writes in order, and returns when all of them are durable, after a single sync. After any
	// error but [ErrAgain], each of the writes may or may not be durable, and all later calls fail, because a failed
	// fsync can't be retried. The store retains neither the slices nor the entries' data.
	Write(batch []Write) error

	// Read appends the entries from lo to hi, inclusive, to dst. It stops before their encoded size exceeds maxBytes,
	// but returns at least one entry. The caller owns the entries' data. The error wraps raft.ErrCompacted if the log
	// begins after lo.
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
	// Room returns an estimate of how many more bytes of entries can be written, or math.MaxInt64 if the file system
	// reports no size.
	Room() int64
	// Compact allows the store to remove a group's entries up to the given index, like the field [Write].Compact. It is
	// called to free disk space before a Write that failed with [ErrAgain] is retried.
	Compact(group raft.GroupID, to raft.Index)
}

// CheckedStore is a [Store] that can detect that its files were deleted or moved while it is running. Writes can't
// detect that, because they still succeed on an open file that was deleted.
type CheckedStore interface {
	Store
	// Check returns an error if the files were removed, moved or replaced. Only the goroutine that
	// calls Write calls it.
	Check() error
}

// RewindingStore is a [Store] that can move the beginning of a log back, as [Write].Rewind asks for. If all voters have
// such a store, a group can replace its leader while its log skips ahead to the index of a backup.
type RewindingStore interface {
	Store
	// CanRewind reports whether the store supports [Write].Rewind.
	CanRewind() bool
}

// CanRewind implements [RewindingStore].
func (s *Segments) CanRewind() bool { return true }

// CanRewind implements [RewindingStore].
func (s *Shared) CanRewind() bool { return true }

// CompactAhead tries to free space on a full disk by executing the compactions in the queued writes early. That is
// safe, because they affect only entries that are already durable.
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
	// Seq numbers the writes of a group in increasing order. It is 0 if there is nothing to write.
	Seq   uint64
	Group raft.GroupID
	// HardState, if not nil, replaces the stored hard state.
	HardState *raft.HardState
	// Reset, if not zero, removes all entries. The log then continues after the entry with this id.
	Reset raft.LogID
	// Truncate, if not 0, removes the entry at this index and all later entries.
	Truncate raft.Index
	// Entries are appended to the log. They follow its last entry without a gap.
	Entries []raft.Entry
	// Compact, if not 0, allows the store to remove the entries up to this index at any time.
	Compact raft.Index

	// Rewind allows Reset to have a lower index than the entry after which the log begins. It is set only for a
	// [RewindingStore].
	Rewind bool
}

func (w *Write) empty() bool {
	return w.HardState == nil && w.Reset == (raft.LogID{}) && w.Truncate == 0 && w.Compact == 0 &&
		len(w.Entries) == 0
}

// Stored is the durable state of one group, which a member loads when it starts.
type Stored struct {
	HardState raft.HardState
	// Base is the entry before the first entry of the log. It is zero until the log is compacted.
	Base raft.LogID
	// Last is the last entry, or Base if the log is empty.
	Last           raft.LogID
	Runs           []Run        // the terms of the entries after Base, oldest first
	Configurations []raft.Entry // all configuration entries in the log, oldest first
	// Sizes holds samples of the log's approximate cumulative size, oldest first. If a store leaves it nil, log size
	// limits count only the entries appended since the member started.
	Sizes []SizeMark
}

// SizeMark is a sample of a log's cumulative size: the entries up to Index take Total bytes. The count may start at any
// entry, as long as all samples of the log use the same one.
type SizeMark struct {
	Index raft.Index
	Total int64
}

// Empty reports whether the group has no stored term, vote or entries. It ignores HardState.Incarnation, the random ID
// that even a new log has.
func (s *Stored) Empty() bool {
	return s.HardState.Term == 0 && s.HardState.Vote == "" && s.Last == raft.LogID{}
}

// Run describes consecutive log entries that have the same term. They start at index First, and end before the next Run
// starts.
type Run struct {
	First raft.Index
	Term  raft.Term
}

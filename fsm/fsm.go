// Package fsm has the interfaces between a member and the state machine that the group replicates.
// Implement them to apply commands as bytes, to a state in memory, in files or in a database;
// https://github.com/jraft-go/jraft/blob/main/docs/library/STATE_MACHINE.md is the guide. Package typed implements
// them for any Go type.
//
// Implement [StateMachine] and its [Saver]; for a small state, [Bytes] is all that you need. The
// other interfaces are either optional, or implemented by the member and passed to your methods.
//
// The StateMachine is the last part that a write passes. Once package ballotbox has committed the entry, the Applier in
// internal/member/apply calls [StateMachine.Apply] with it, on every member and in log order. The result then returns to
// the caller of Node.Apply in package node.
//
// You choose the encoding of the state. With go-msgpack, store a map's structs by pointer, as the example
// "Msgpack" does: version 2.1.5 corrupts a map[K]SomeStruct without an error when it decodes one.
//
// Package rafttest finds the usual mistakes of a state machine.
package fsm

import (
	"context"
	"io"

	"github.com/jraft-go/jraft/raft"
)

// StateMachine is the application's state. Every member has one, and applies the same entries to it
// in the same order. So that all of them arrive at the same state, Apply must depend only on the
// state and the entry: not on clocks, random numbers, the iteration order of maps, or the bytes of
// encoding/gob, which differ between processes. To expire or date something, use the entry's Time
// instead of a clock.
//
// Give node.Start a new, empty state machine, also after a restart, unless it is [Durable]. The member
// rebuilds the state: it calls Restore with its newest snapshot, if there is one, and then Apply
// for every committed command after that. So remove what an earlier run has left on disk, and let
// Apply have no effects outside the state: they would happen on every member, and again after a
// restart. To begin a group with existing data, see node.Options.FirstIndex.
//
// The member never calls two of these methods at the same time. But functions passed to node.Query,
// and the methods of a Saver, run concurrently with them, so guard the state with a lock. If a
// method panics, this member fails with the panic as its cause; the process and its other members
// continue.
type StateMachine interface {
	// Apply applies one command. The caller of Node.Apply gets the returned value as Result.Value. To
	// refuse a command, return an error as that value: the error of Node.Apply is only about
	// replication. The entry's data may be kept, but not changed.
	//
	// Never return an error of the local machine, such as that of a disk, because the other members apply the command.
	// Panic instead, or implement [BatchApplier]. The member fails if it recognizes such a result: one that wraps
	// [raft.ErrDiskFull], or an error of package os for a full, broken or read-only disk, too many open files or no memory,
	// such as an fs.PathError with ENOSPC or EMFILE.
	Apply(e raft.Entry) any
	// Snapshot captures the current state, so that the Saver can write it while later entries are applied. It should
	// return quickly, because nothing is applied in the meantime: cloning a map with a million keys takes 100 ms, and
	// cloning a copy-on-write B-tree a microsecond; see examples/tree. After an error the member continues, and tries
	// again later.
	Snapshot() (Saver, error)
	// Restore replaces the whole state with that of a snapshot. The snapshot may come from another member, and may be
	// older than the state if a backup is restored. Data that has expired by r.Meta().Time can be left out, because
	// no later entry has an earlier time. The reader must not be used after Restore returns. An error fails the
	// member, unless the member is only testing a backup; see [BackupChecker]. A running member repeats a Restore that
	// has kept the old state, and has returned an error that wraps [raft.ErrDiskFull].
	Restore(r SnapshotReader) error
}

// Saver writes the state that StateMachine.Snapshot captured to a snapshot.
type Saver interface {
	// Save writes the state. Entries are applied concurrently, and the state may even be restored.
	// When ctx ends, Save should return early, with an error. After an error the snapshot is
	// discarded, and another one is taken later. A panic fails the member.
	Save(ctx context.Context, w SnapshotWriter) error
	// Release releases the captured state. It is called exactly once, after Save or instead of it. It may run
	// concurrently with Apply.
	Release()
}

// Bytes is a [Saver] for a state that Snapshot has already encoded. That is the simplest way for a
// small state.
type Bytes []byte

// Save implements [Saver].
func (b Bytes) Save(_ context.Context, w SnapshotWriter) error {
	_, err := w.Write(b)
	return err
}

// Release implements [Saver].
func (Bytes) Release() {}

// SnapshotWriter takes the content of a snapshot: a stream of bytes, and files: about 100,000 if their names are short.
type SnapshotWriter interface {
	io.Writer
	// AddFile adds the file at path. It is hard-linked if possible, otherwise copied, so its content
	// must not change afterwards. It may be removed or replaced. The name is a relative path with
	// slashes, by which Restore finds the file.
	//
	// A database that truncates a file before it deletes that file, as Badger does with its tables, also
	// empties the link, and so damages the snapshot. Add a copy of such a file, or write the database's
	// own backup to the stream.
	//
	// In the default store, AddFile fails if the disk has damaged a file since an earlier snapshot linked
	// that file under the same name, unless the file was modified after that snapshot began, or just before. A group's
	// only voter logs an error instead.
	AddFile(name, path string) error
}

// SnapshotReader returns the content of a snapshot. Read returns the stream.
type SnapshotReader interface {
	io.Reader
	// Meta describes the snapshot.
	Meta() raft.SnapshotMeta
	// Files returns the names of the files, sorted. The caller may change the slice.
	Files() []string
	// OpenFile opens a file for reading. The caller closes it. To take a file without copying it, see [LinkFile].
	OpenFile(name string) (io.ReadCloser, error)
}

// BatchApplier is an optional interface of a [StateMachine] that is faster with several commands at
// once. The member then calls ApplyBatch instead of Apply. An error fails the member, and none of
// the batch counts as applied. See examples/bolt, which applies a batch in one transaction.
//
// If the disk is full, undo the whole batch, and return an error that wraps [raft.ErrDiskFull]. The member then does not
// fail. It goes on voting, gives up its leadership, and repeats the batch until there is room.
type BatchApplier interface{ ApplyBatch(b *Batch) error }

// LeaderWatcher is an optional interface of a [StateMachine] that needs to know when this member leads. OnLeaderStart
// is called after all entries of earlier terms are applied. Each OnLeaderStart is followed by one OnLeaderStop, with
// the reason. Both are called in sequence with Apply, and don't delay the protocol.
//
// The callbacks don't provide mutual exclusion. If the old leader is partitioned or its Apply hangs, it may get
// OnLeaderStop after the new leader has got OnLeaderStart. For work that only one member may do at a time, use
// node.Node.WhileLeading.
type LeaderWatcher interface {
	OnLeaderStart(t raft.Term)
	OnLeaderStop(cause error)
}

// ConfigurationWatcher is an optional interface of a [StateMachine] that needs to know the members
// of the group. OnConfiguration is called for each committed configuration, in log order and
// between calls of Apply. After Restore it is called with that of the snapshot.
//
// After a restart, a [Durable] state machine gets no configuration that was replaced before its last command. It does get
// the one in effect at that command, or a later one. So if OnConfiguration changes the state, store c.Index with that
// change, apart from the index for Applied, and change nothing for an index that is not higher.
type ConfigurationWatcher interface{ OnConfiguration(c raft.Configuration) }

// Durable is an optional interface of a [StateMachine] that persists its own state, for instance in a database. After a
// restart, pass it to node.Start with that state intact. The member restores no snapshot, and applies only the entries
// that the state lacks. A start therefore never reads or copies the state, however large it is.
//
// Apply must store the entry's index and its effect in one transaction. Restore must store the index of Meta().Last and
// the new state in one transaction. Otherwise a crash could cause a command to be applied twice, or not at all.
//
// The member writes a full snapshot only when a backup or another member needs one. Its routine snapshots contain only
// metadata, which records how far the log can be compacted.
type Durable interface {
	// Applied returns the index of the last entry in the state, or 0 if there is no state. It must first make that
	// state durable if Apply has not, because the entries up to the returned index may then be removed from the log.
	// It is called at the start, and later between two calls of Apply. An error at the start prevents the member from
	// starting. After a later error, the member tries again.
	Applied() (raft.Index, error)
}

// BackupChecker is an optional interface of a [StateMachine] that can check whether Restore would accept a backup,
// without changing its state. Node.Restore of package node calls CheckBackup on one member, in sequence with Apply,
// and fails with its error before the group gets the backup.
//
// Without this interface, that member does a trial restore: it takes a snapshot, restores the backup, and restores
// the snapshot again. Implement the interface if that takes too long, or if the program reads the state without
// node.Query, and must not see a backup before it takes effect.
type BackupChecker interface{ CheckBackup(r SnapshotReader) error }

// Digester is an optional interface of a [StateMachine] whose state can be compared with that of
// the other members, see node.Node.Verify.
type Digester interface {
	// Digest captures the current state as Snapshot does, and is called under the same rules. The member hashes what
	// the Saver writes, and stores nothing. Equal states must give equal bytes on all members of one
	// node.Options.Version: write maps in sorted order, and leave out local details, such as the layout of a
	// database. Don't use encoding/gob, whose bytes differ between processes even for a state without maps. Other
	// encoders may change with the version of Go, so it is safest to write the fields yourself.
	//
	// For each comparison, the member calls Digest twice on the same state, and up to 100 times if that takes only
	// milliseconds. Several Savers may be in use at once. If their bytes differ, or after an error, this member is left
	// out of the comparison.
	Digest() (Saver, error)
}

// Batch is a series of commands for a [BatchApplier].
type Batch struct {
	// Entries are the commands, in log order. Their data may be kept, but not changed. The slice may be
	// changed, but not kept.
	Entries []raft.Entry
	results []any
}

// SetResult sets the result of Entries[i], which is what Apply would return. The default is nil.
func (b *Batch) SetResult(i int, value any) { b.results[i] = value }

// Result returns what SetResult has set for Entries[i].
func (b *Batch) Result(i int) any { return b.results[i] }

// Reset starts a batch with these entries and no results. Only the member, and tests of an
// ApplyBatch, need it.
func (b *Batch) Reset(entries []raft.Entry) {
	b.Entries = entries
	// Let the previous batch's results be garbage collected, even if the new batch is shorter.
	clear(b.results)
	b.results = append(b.results[:0], make([]any, len(entries))...)
}

package raftlog

import (
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Log is one member's log, with the indexes up to which it is verified, committed, applied and covered by a snapshot.
type Log struct {
	// manager holds the persistent state of Figure 2: currentTerm, votedFor and the entries.
	manager *logmanager.LogManager
	// box holds Figure 2's commitIndex.
	box ballotbox.BallotBox
	// verified is the last index at which the log is known to match the current leader's. The leader's commit index is
	// accepted only up to here (§5.3).
	verified raft.Index

	// termSeq and renewedSeq are the sequence numbers of the disk writes that store the current term and incarnation.
	termSeq, renewedSeq uint64
	// rewindSeq is the sequence number of the disk write that last removed a gap.
	rewindSeq uint64

	// dispatched is the last index that was passed to the state machine.
	dispatched raft.Index
	// applied is Figure 2's lastApplied.
	applied raft.Index
	// applying lists the batches that the state machine has been given but has not applied, oldest first. applyingBytes
	// is their size.
	applying      []batch
	applyingBytes int
	// appliedAt is when the state machine last made progress, or when the idle state machine last got work.
	appliedAt time.Duration
	target    applyTarget

	// snapshot is the newest snapshot, or zero if there is none.
	snapshot raft.SnapshotMeta
	// olderSnapshots holds the last index of each retained snapshot except the newest, oldest first.
	olderSnapshots []raft.Index
	// baseLost is set if the membership at the start of the log is unknown, because no readable snapshot has it.
	baseLost bool
	// coveredLives holds the life IDs that were found at startup in log entries that the snapshot covers.
	coveredLives []lifeAt

	storesGaps, ignoresLives bool
}

// Options describe how a log starts. The options of the core explain the first four fields.
type Options struct {
	CacheBytes    int
	KeepSnapshots int
	Kept          raft.Index
	Damaged       raft.SnapshotMeta
	// StoresGaps is set if both the protocol and the store can append a gap.
	StoresGaps bool
	// IgnoresLives is set if the group speaks another library's protocol, which has no life IDs.
	IgnoresLives bool
}

// New returns the log that a store holds. The state machine must already be restored from the given snapshot, which is
// the newest valid one on disk, or zero. The log may begin later than that; see [Log.LacksState].
func New(o Options, s logmanager.Stored, snapshot raft.SnapshotMeta) (Log, error) {
	start := o.start(&s, snapshot)
	manager, err := logmanager.New(s, start, o.CacheBytes)
	if err != nil {
		return Log{}, err
	}
	l := Log{
		manager: manager, dispatched: snapshot.Last.Index, applied: snapshot.Last.Index, snapshot: snapshot,
		target:     applyTarget{next: manager.Last().Index},
		baseLost:   !message.Reaches(&snapshot, s.Base) && !message.Reaches(&o.Damaged, s.Base),
		storesGaps: o.StoresGaps, ignoresLives: o.IgnoresLives,
	}
	if snapshot.Last.Index > 0 && o.KeepSnapshots > 1 {
		// Compaction must keep the entries that follow any older snapshot on disk. Those snapshots' indexes are
		// unknown, so assume the start of the log.
		l.olderSnapshots = append(l.olderSnapshots, manager.First()-1)
	}
	l.awaitResetToDamaged(start.Last)
	committed := start.Last.Index
	if l.mayHaveLostMarker(&s) {
		committed = snapshot.Last.Index
	}
	l.box.Learn(max(committed, min(o.Kept, manager.Last().Index)))
	l.recallLives(s.Configurations)
	// A group gets a new life ID only after the entry that dropped its previous ID is committed. So if the log has both
	// IDs, advance the commit index to that entry.
	l.box.Learn(l.EarlierLifeEnd())
	l.verified = l.Commit()
	return l, nil
}

// CheckInvariants asserts the order of the indexes and terms.
func (l *Log) CheckInvariants() {
	last, commit := l.Last().Index, l.Commit()
	invariant.Check(l.applied <= l.dispatched && l.dispatched <= commit,
		"applied <= handed out <= committed", uint64(l.applied), uint64(l.dispatched), uint64(commit))
	invariant.Check(commit <= last, "everything committed is in the log", uint64(commit), uint64(last))
	invariant.Check(l.Durable() <= last, "everything durable is in the log", uint64(last))
	invariant.Check(l.verified <= last, "every entry known to match the leader is in the log",
		uint64(l.verified), uint64(last))
	invariant.Check(l.Last().Term <= l.Term(), "no entry is of a later term than the member",
		uint64(l.Last().Term), uint64(l.Term()))
	invariant.Check(l.applyingBytes >= 0, "the count of applying bytes is never negative")
}

package replicator

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Member is all that a [Replicator] needs of the leader in which it runs. A Replicator never stores its Member, so that
// the leader's state can be copied.
type Member interface {
	// Now returns the monotonic time of the input that is being handled.
	Now() time.Duration
	// Log returns the leader's log.
	Log() Log
	// Options returns the leader's current settings.
	Options() Options
	// FirstToSend returns the first entry that the leader may send. A follower that needs an earlier entry gets a
	// snapshot.
	FirstToSend() raft.Index
	// IsVoter reports whether a follower is a voter.
	IsVoter(raft.PeerID) bool

	// Send queues a message in the leader's term.
	Send(raft.PeerID, raft.Body)
	// Fetch requests entries that are only on disk. The leader answers with [Replicator.OnFetched] or
	// [Replicator.OnFetchFailed].
	Fetch(to raft.PeerID, lo, hi raft.Index, maxBytes int)
	// Save requests a new snapshot. Requests are rate-limited unless they are urgent. The leader answers with
	// [Replicator.OnSaved] or [Replicator.OnSaveFailed].
	Save(urgent bool)

	// The remaining methods say which snapshots a follower may get.

	// Stateless reports whether the leader has no state to send, because it is a witness or has lost its snapshot.
	Stateless() bool
	// FirstToOffer returns the index that a snapshot must cover before the leader may send it.
	FirstToOffer() raft.Index
	// MayInstall reports whether a follower may begin to install a snapshot.
	MayInstall(raft.PeerID) bool
	// WithholdsSnapshot reports whether a follower must not get the newest snapshot for now.
	WithholdsSnapshot(raft.PeerID) bool
	// SendsSnapshotFirst reports whether a follower, if it is empty, must get the snapshot although the log still has
	// entry 1.
	SendsSnapshotFirst(raft.PeerID) bool
}

// Log is a read-only view of the leader's log.
type Log interface {
	// First returns the index of the first entry.
	First() raft.Index
	// Last returns the last entry, whether or not it is durable.
	Last() raft.LogID
	// Commit returns the commit index.
	Commit() raft.Index
	// Applied returns the last index that the state machine has applied.
	Applied() raft.Index
	// TermAt returns the term of an entry, or false if the log does not know that term.
	TermAt(raft.Index) (raft.Term, bool)
	// NewestWithin returns the last entry whose index and term do not exceed the given ones.
	NewestWithin(raft.Index, raft.Term) raft.LogID
	// Entries returns the entries from lo on, or nil if entry lo is not in memory.
	Entries(lo, hi raft.Index, maxBytes int) []raft.Entry
	// Snapshot returns the newest snapshot.
	Snapshot() *raft.SnapshotMeta
	// Compacted returns the last entry that compaction has removed.
	Compacted() raft.Index
	// InGap reports whether the log has skipped an index, in order to continue at the index of a backup.
	InGap(raft.Index) bool
}

// Options are the leader's settings. The timeouts may change between calls.
type Options struct {
	// MaxEntryBytes is the size of the largest entry that the transport can send, or 0 if there is no limit.
	MaxEntryBytes     int
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	// ProbeTimeout is how long the leader waits for a reply before it checks whether a message was lost.
	ProbeTimeout time.Duration
	// CatchUpTimeout is how long a lagging follower may make no progress before it counts as stuck.
	CatchUpTimeout time.Duration
	// LargeEntryTimeout is how long the leader retries a large entry before it sends a snapshot instead.
	LargeEntryTimeout time.Duration
}

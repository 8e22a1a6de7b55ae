package node

import (
	"time"

	"github.com/jraft-go/jraft/internal/engine/replica"
)

// Metrics is what a member has done since it was started: how long it took, and how often it
// happened. [Status] says how the member is at the moment. contrib/prometheus exports both.
type Metrics struct {
	// Sync is for writes to the log on disk, each with its sync. The members of a [Host] share them.
	Sync Histogram
	// Commit is for commands that were given to this member: from then until it knew that they are
	// committed. Commands that failed don't count.
	Commit Histogram
	// Apply is for batches of committed entries, while the state machine applied them. If Sum grows
	// by nearly a second in each second, the state machine can't keep up.
	Apply Histogram
	// Read is for reads on this member that had to ask the leader or, on the leader, a majority: until
	// that was answered. Reads that ask nobody don't count.
	Read Histogram
	// Snapshot is for snapshots of the state that this member took. Installed ones don't count.
	Snapshot Histogram

	Elections     uint64 // elections in which this member was a candidate
	LeaderChanges uint64 // leaders that this member has followed, or was, one for each term
	AppliedBytes  uint64 // size of the entries that were applied
	// FailedCommands counts the commands of callers on this member that ended with an error, by
	// cause: "busy", "disk-full", "too-large", "not-leader" (with [NoForward]), "no-leader",
	// "leadership-lost", "timeout", "canceled", "stopped" and "other". All keys are always there.
	FailedCommands map[string]uint64

	// SinceSnapshot is the size of the entries that were applied since the newest snapshot, or since
	// the start if that was later. Each new snapshot should make it fall.
	SinceSnapshot int64
	// LogRoom is how many more bytes of entries the disk can take, as far as the log can tell. It is
	// less than what is free, because the log allocates its files ahead. -1: the store does not say.
	LogRoom int64
}

// Histogram says how long things took.
type Histogram struct {
	Count   uint64        // how many there were
	Sum     time.Duration // how long they took together
	Buckets []Bucket      // by rising Max, which are the same in all histograms
}

// Bucket counts everything that took at most Max, and so everything in the buckets before it.
type Bucket struct {
	Max   time.Duration
	Count uint64
}

// Metrics returns what this member has done since it was started. It takes some microseconds: call
// it for each scrape, not for each request. It may be called on a member that has ended.
func (n *Node) Metrics() Metrics { return metricsOf(n.replica.Metrics()) }

func metricsOf(m replica.Metrics) Metrics {
	return Metrics{
		Sync: histogramOf(&m.Sync), Commit: histogramOf(&m.Commit), Apply: histogramOf(&m.Apply),
		Read: histogramOf(&m.Read), Snapshot: histogramOf(&m.Snapshot),
		Elections: m.Elections, LeaderChanges: m.LeaderChanges, AppliedBytes: m.AppliedBytes,
		FailedCommands: m.FailedCommands, SinceSnapshot: m.SinceSnapshot, LogRoom: m.LogRoom,
	}
}

func histogramOf(h *replica.Histogram) Histogram {
	out := Histogram{Count: h.Count, Sum: h.Sum, Buckets: make([]Bucket, len(h.Buckets))}
	for i, b := range h.Buckets {
		out.Buckets[i] = Bucket(b)
	}
	return out
}

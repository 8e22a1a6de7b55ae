package snapshotter

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxSaves limits how many snapshots a Host takes at once. Each snapshot holds a state in memory, and its syncs
	// compete with the log's syncs.
	maxSaves = 4
	// maxInstalls limits a Host's concurrent installs. It leaves capacity for admin requests: three installs have up to
	// 12 requests in flight, and by default a process serves 16 at once.
	maxInstalls = 3
)

// Shared holds the budgets and the timer that the snapshotters of one Host share. It has no goroutine, and need not be
// closed.
type Shared struct {
	saves, installs, verifications budget

	// sent and received limit the bytes that all members together transfer.
	sent, received *limiter
	// savePacer and receivePacer watch the syncs of the log, whose disk the snapshots are written to. sendPacer watches
	// the commits of the groups that this Host leads, because sending also competes with their entries for the uplink.
	savePacer, receivePacer, sendPacer *pacer

	replies sync.Pool    // holds reply buffers, as *[]byte
	copied  atomic.Int64 // the total bytes received
	alarms  alarms
}

// NewShared returns the budgets of a Host. bytesPerSecond limits the rate at which all of its members together send
// snapshots, and separately the rate at which they receive them. 0 and negative values have the same meaning as in
// snapshot.Policy.
func NewShared(bytesPerSecond int64) *Shared {
	s := &Shared{
		saves: budget{free: maxSaves, reserved: 1}, installs: budget{free: maxInstalls}, verifications: budget{free: 1},
		savePacer: newSavePacer(), receivePacer: newTransferPacer(), sendPacer: newTransferPacer(),
	}
	s.sent, s.received = newLimiter(s.sendPacer, bytesPerSecond), newLimiter(s.receivePacer, bytesPerSecond)
	return s
}

// Copied returns how many bytes of snapshots all members have received.
func (s *Shared) Copied() int64 { return s.copied.Load() }

// LogSynced reports how long a write to the log took, with its sync.
func (s *Shared) LogSynced(took time.Duration) {
	now := time.Now()
	s.savePacer.observe(now, took)
	s.receivePacer.observe(now, took)
}

// Committed reports how long a leader took from appending an entry to committing it.
func (s *Shared) Committed(now time.Time, took time.Duration) { s.sendPacer.observe(now, took) }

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
	// maxInstalls limits how many snapshots a Host downloads at once. Three downloads use up to 12 of the sender's
	// default 16 request slots, which leaves room for admin requests.
	maxInstalls = 3
)

// Shared holds the concurrency limits, rate limits and timer that all snapshotters of one Host share. It has no
// goroutine, and need not be closed.
type Shared struct {
	saves, installs, verifications budget

	// These limit the total rate at which the Host sends and receives snapshot data.
	sent, received *limiter
	// These pacers throttle snapshots that delay writes. Saving and receiving compete with the log for the disk, so
	// they slow down when log syncs get slow. Sending also competes for the network, so it slows down when commits get
	// slow.
	savePacer, receivePacer, sendPacer *pacer

	replies sync.Pool    // holds reply buffers, as *[]byte
	copied  atomic.Int64 // the total bytes received
	alarms  alarms
}

// NewShared returns the snapshot limits for one Host. bytesPerSecond limits the total rate at which its members send
// snapshots, and separately the total rate at which they receive them. Zero selects an adaptive rate, and a negative
// value means no limit.
func NewShared(bytesPerSecond int64) *Shared {
	s := &Shared{
		saves: budget{free: maxSaves, reserved: 1}, installs: budget{free: maxInstalls}, verifications: budget{free: 1},
		savePacer: newSavePacer(), receivePacer: newTransferPacer(), sendPacer: newTransferPacer(),
	}
	s.sent, s.received = newLimiter(s.sendPacer, bytesPerSecond), newLimiter(s.receivePacer, bytesPerSecond)
	return s
}

// WatchLog lets saves run at full speed during a [lull]. isWriting reports whether a write to the log is unfinished. Call
// WatchLog before any other method.
//
// Transfers always wait for quietAfter, because a transfer that fills the network can itself cause a gap in the writes.
func (s *Shared) WatchLog(isWriting func() bool) { s.savePacer.lull = &lull{isWriting: isWriting} }

// Copied returns how many bytes of snapshots all members have received.
func (s *Shared) Copied() int64 { return s.copied.Load() }

// LogSynced records how long the log took to append entries, including its sync. The rates for saving and receiving
// snapshots adapt to this latency.
func (s *Shared) LogSynced(took time.Duration) {
	now := time.Now()
	s.savePacer.observe(now, took)
	s.receivePacer.observe(now, took)
}

// Committed records how long a leader took from appending an entry to committing it. The rate for sending snapshots
// adapts to this latency.
func (s *Shared) Committed(now time.Time, took time.Duration) { s.sendPacer.observe(now, took) }

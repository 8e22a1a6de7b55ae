package snapshotter

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/jraft-go/jraft/snapshot"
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

	server   server        // limits the bytes that all members send
	replies  sync.Pool     // holds reply buffers, as *[]byte
	received *rate.Limiter // limits the bytes that all members receive
	copied   atomic.Int64  // the total bytes received
	alarms   alarms
	pacer    pacer
}

// NewShared returns the budgets of a Host. bytesPerSecond limits the rate at which all of its members together send
// snapshots, and separately the rate at which they receive them. 0 and negative values have the same meaning as in
// [snapshot.Policy].
func NewShared(bytesPerSecond int64) *Shared {
	p := snapshot.Policy{BytesPerSecond: bytesPerSecond}.WithDefaults()
	return &Shared{
		saves: budget{free: maxSaves, reserved: 1}, installs: budget{free: maxInstalls},
		verifications: budget{free: 1}, server: newServer(p), received: newLimiter(p),
		pacer: pacer{rate: firstRate},
	}
}

// Copied returns how many bytes of snapshots all members have received.
func (s *Shared) Copied() int64 { return s.copied.Load() }

// LogSynced reports how long a write to the log took, with its sync.
func (s *Shared) LogSynced(took time.Duration) { s.pacer.synced(time.Now(), took) }

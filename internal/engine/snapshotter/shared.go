package snapshotter

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/jraft-go/jraft/snapshot"
)

const (
	// maxSaves bounds the states that are pinned, and the syncs that compete with the log's.
	maxSaves = 4
	// maxInstalls leaves room for admin requests: an install has four requests in flight, and a
	// process serves 16 by default.
	maxInstalls = 3
)

// Shared is what the snapshotters of one Host have in common: their budgets, and one timer. It has
// no goroutine, and needs no closing.
type Shared struct {
	saves, installs, verifications budget

	server   server        // the limit of what all members send
	replies  sync.Pool     // of *[]byte
	received *rate.Limiter // of bytes
	copied   atomic.Int64  // the bytes that have passed it
	alarms   alarms
	pacer    pacer
}

// NewShared returns the budgets of a Host. All its members together send at most bytesPerSecond of
// snapshots, and receive as many; 0 and negative values are as in [snapshot.Policy].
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

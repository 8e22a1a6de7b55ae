package retention

import (
	"cmp"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/operate/health"
)

// docs/operate/SIZING.md and the pages that it names have formulas with these sizes. A test of package replica compares them.
const (
	maxArchiveBytes = 1 << 30
	// defaultArchiveAge suffices for monthly backups.
	defaultArchiveAge = 35 * 24 * time.Hour
	// Nothing is kept unless minFreeBytes, and freeStates times the state's size, stay free. The former is well above the
	// threshold of the alert RaftDisk, and the latter is what the sender of a restore needs.
	minFreeBytes = 768 << 20
	freeStates   = 3
	// lowStates is the multiple of a state on disk below which the free space is a warning. A refill needs two: the
	// leader's snapshot, and the state that is loaded from it.
	lowStates = 2.5
)

// Disk is a reading of the disk that has a member's state, or all states of a Host.
type Disk struct {
	// StateBytes estimates the size of a backup.
	StateBytes int64
	// Free is math.MaxInt64 if the state is in memory, or the system does not report the free space.
	Free int64
	// HasStore is set if the state is on disk, and not in memory.
	HasStore bool
	// IsFull is set while the state on disk waits for room.
	IsFull bool
}

// MinFree returns the space that the archive and the earlier states must leave free.
func (d Disk) MinFree() int64 { return minFreeBytes + freeStates*d.StateBytes }

// Limits returns the limits that follow from this reading, and from the value of Options.ArchiveAge.
func (d Disk) Limits(now time.Time, age time.Duration) logarchive.Limits {
	limits := logarchive.Limits{Now: now, Bytes: maxArchiveBytes, MinFree: d.MinFree(), IsFull: d.IsFull}
	if age < 0 {
		limits.Bytes = 0
		return limits
	}
	limits.Since = now.Add(-cmp.Or(LifetimeOf(age).replaced(), defaultArchiveAge))
	if d.HasStore {
		// A member in memory has up to this much in its live log, since the older of its two snapshots.
		limits.Bytes += 2 * d.StateBytes
	}
	return limits
}

// Warning returns the text of the warning that the disk is running low, or "".
func (d Disk) Warning() string {
	if float64(d.Free) >= lowStates*float64(d.StateBytes) {
		return ""
	}
	return fmt.Sprintf("its disk has %s free; a backup of its state needs up to %s there, and a refill twice that: enlarge the disk",
		health.Size(d.Free), health.Size(d.StateBytes))
}

// Package headroom finds out how much memory the process needs, and how much it may use.
package headroom

import (
	"fmt"
	"math"
	"os"
	"runtime/metrics"
	"sync"
)

// Unlimited is the value of a limit that is not set.
const Unlimited = math.MaxInt64

// Use describes the memory of a process. Sizes are in bytes.
type Use struct {
	// Live is the size of the heap objects that survived the last garbage collection.
	Live int64
	// GCPercent is GOGC: by how much the heap may grow before the next garbage collection. It is negative for "off".
	GCPercent int64
	// GoLimit is GOMEMLIMIT, and CgroupLimit is the size at which the kernel kills the process.
	GoLimit, CgroupLimit int64
}

var ownCgroup = sync.OnceValue(func() cgroup { return findCgroup(os.DirFS("/")) })

// Read returns the current use of this process. It rereads the limits, because they may change at run time.
func Read() Use {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return Use{Live: value(0), GCPercent: value(1), GoLimit: value(2), CgroupLimit: ownCgroup().limit()}
}

// Limit returns the lower of the two limits.
func (u Use) Limit() int64 { return min(u.GoLimit, u.CgroupLimit) }

// collectsInTime reports whether the garbage collector keeps the heap below the cgroup's limit, as long as the live
// heap fits.
func (u Use) collectsInTime() bool { return u.GoLimit <= u.CgroupLimit }

// MaxState returns the most memory that a state is taken to need, given the size of its newest snapshot and of the
// entries that were applied since. The factors are generous, because a missed warning is worse than an early one.
func MaxState(snapshot, entries int64) int64 { return 10*snapshot + 3*entries }

// Need estimates the peak while a member installs a snapshot or restores a backup. Its state machine then builds a
// second state beside the first. The rest of the heap, such as other groups and the application's caches, does not
// double, so the state counts with at most maxState bytes.
func (u Use) Need(maxState int64) int64 {
	state := min(u.Live, maxState)
	// Add half a state for the backup's log entries and the runtime's own memory. However small the state is, leave
	// room for the heap to grow by a quarter.
	need := u.Live + max(state+state/2, u.Live/4)
	// Without GOMEMLIMIT, garbage comes on top of all that.
	if !u.collectsInTime() {
		need += need / 100 * max(u.GCPercent, 0)
	}
	return need
}

// Low reports whether that peak exceeds the limit.
func (u Use) Low(maxState int64) bool { return u.Need(maxState) > u.Limit() }

// Warning says that the process is close to its limit, and what to do. It returns "" if the memory suffices.
func (u Use) Warning(maxState int64) string {
	if !u.Low(maxState) {
		return ""
	}
	limit := "the cgroup's limit"
	if u.collectsInTime() {
		limit = "GOMEMLIMIT"
	}
	return fmt.Sprintf("memory is running low: the process holds %d MiB, so installing a snapshot or restoring a "+
		"backup may take %d MiB, but %s is %d MiB: %s", u.Live>>20, u.Need(maxState)>>20, limit, u.Limit()>>20,
		u.remedies())
}

// remedies lists what an operator can do about a state that outgrows the memory.
func (u Use) remedies() string {
	const always = "give every member more memory, keep the Maps on disk with contrib/pebblestate, delete data, or split " +
		"the state over the groups of a cluster"
	if u.collectsInTime() {
		return always
	}
	return "set GOMEMLIMIT to 90% of that limit, " + always
}

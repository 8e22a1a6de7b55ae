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

// Need estimates the peak while the process installs a snapshot or restores a backup. A state machine then builds a
// second state beside the first. Without GOMEMLIMIT, garbage comes on top of both.
func (u Use) Need() int64 {
	need := 2 * u.Live
	if !u.collectsInTime() {
		need += need / 100 * max(u.GCPercent, 0)
	}
	return need
}

// Warning says that the process is close to its limit, and what to do. It returns "" if the memory suffices.
func (u Use) Warning() string {
	if u.Need() <= u.Limit() {
		return ""
	}
	limit := "the cgroup's limit"
	if u.collectsInTime() {
		limit = "GOMEMLIMIT"
	}
	return fmt.Sprintf("memory is running low: the process holds %d MiB, so installing a snapshot or restoring a "+
		"backup may take %d MiB, but %s is %d MiB: %s", u.Live>>20, u.Need()>>20, limit, u.Limit()>>20, u.remedies())
}

// remedies lists what an operator can do about a state that outgrows the memory.
func (u Use) remedies() string {
	const always = "give every member more memory, delete data, or split the state over the groups of a cluster"
	if u.collectsInTime() {
		return always
	}
	return "set GOMEMLIMIT to 90% of that limit, " + always
}

package systems

import (
	"runtime/metrics"

	"github.com/jraft-go/jraft/bench/internal/control"
)

// readUsage returns this process's usage. It does not stop the world, so it may be called during a measurement.
func readUsage() (u control.Usage) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/allocs:objects"},
		{Name: "/gc/heap/tiny/allocs:objects"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
	}
	metrics.Read(samples)
	u.Allocs = samples[0].Value.Uint64() + samples[1].Value.Uint64()
	u.Bytes, u.Heap = samples[2].Value.Uint64(), samples[3].Value.Uint64()
	u.CPUNanos, u.Switches = processTimes()
	return u
}

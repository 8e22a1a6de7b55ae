package main

import "runtime/metrics"

// usage is the resources that a process has used since its start.
type usage struct {
	CPUNanos uint64 `json:"cpu_nanos"`
	Switches uint64 `json:"switches"` // context switches, voluntary and involuntary
	Allocs   uint64 `json:"allocs"`
	// Bytes is the total size of all heap allocations.
	Bytes uint64 `json:"bytes"`
	Heap  uint64 `json:"heap"` // bytes in use now
	Syncs uint64 `json:"syncs"`
	// Ops is the number of operations that clients have completed.
	Ops uint64 `json:"ops"`

	// ClientCPUNanos is the clients' CPU time. It is set only if they run in a separate process.
	ClientCPUNanos uint64 `json:"-"`
}

// readUsage returns this process's usage. It does not stop the world, so it may be called during a measurement.
func readUsage() (u usage) {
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

func (u *usage) add(v usage) {
	u.CPUNanos += v.CPUNanos
	u.Switches += v.Switches
	u.Allocs += v.Allocs
	u.Bytes += v.Bytes
	u.Heap += v.Heap
	u.Syncs += v.Syncs
	u.Ops += v.Ops
}

func (u *usage) subtract(v usage) {
	u.CPUNanos -= v.CPUNanos
	u.ClientCPUNanos -= v.ClientCPUNanos
	u.Switches -= v.Switches
	u.Allocs -= v.Allocs
	u.Bytes -= v.Bytes
	u.Syncs -= v.Syncs
	u.Ops -= v.Ops
}

//go:build !unix

package systems

// processTimes is not available on this system; the table shows zeros.
func processTimes() (cpuNanos, switches uint64) { return 0, 0 }

//go:build unix

package mesh

import (
	"math"
	"syscall"
)

// descriptorLimit returns how many files and sockets this process may have open. The Go runtime has already raised
// the soft limit to the hard limit.
func descriptorLimit() int {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return defaultDescriptors
	}
	return int(min(uint64(r.Cur), math.MaxInt32))
}

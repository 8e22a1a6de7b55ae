package pebblestate

import (
	"errors"

	"golang.org/x/sys/unix"
)

// readCached reads as much of p as it can without waiting for the disk. supported is false if the kernel or the file system
// can't do that, and after any other error.
func readCached(fd uintptr, p []byte, offset int64) (n int, supported bool) {
	n, err := unix.Preadv2(int(fd), [][]byte{p}, offset, unix.RWF_NOWAIT)
	if err != nil {
		return 0, errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR)
	}
	return n, true
}

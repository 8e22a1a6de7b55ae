package vfs

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// birthOf returns when a file was created, or the zero time if that is unknown.
func birthOf(f *os.File) time.Time {
	var s unix.Statx_t
	err := call(f, "statx", func(fd int) error { return unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &s) })
	if err != nil || s.Mask&unix.STATX_BTIME == 0 {
		return time.Time{}
	}
	return time.Unix(s.Btime.Sec, int64(s.Btime.Nsec))
}

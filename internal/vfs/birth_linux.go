package vfs

import (
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"
)

// statxNumbers has the numbers of the system call statx, which package syscall lacks.
var statxNumbers = map[string]uintptr{
	"386": 383, "amd64": 332, "arm": 397, "arm64": 291, "loong64": 291, "mips": 4366, "mipsle": 4366, "mips64": 5326,
	"mips64le": 5326, "ppc64": 383, "ppc64le": 383, "riscv64": 291, "s390x": 379,
}

// birthOf returns when a file was created, or the zero time if that is unknown.
func birthOf(f *os.File) time.Time {
	const atEmptyPath, statxBirth = 0x1000, 0x800
	number, ok := statxNumbers[runtime.GOARCH]
	if !ok {
		return time.Time{}
	}
	var statx struct {
		mask    uint32
		_       [76]byte
		seconds int64
		nanos   uint32
		_       [164]byte
	}
	var emptyPath byte
	err := call(f, "statx", func(fd int) error {
		_, _, errno := syscall.Syscall6(number, uintptr(fd), uintptr(unsafe.Pointer(&emptyPath)), atEmptyPath, statxBirth,
			uintptr(unsafe.Pointer(&statx)), 0)
		if errno != 0 {
			return errno
		}
		return nil
	})
	if err != nil || statx.mask&statxBirth == 0 {
		return time.Time{}
	}
	return time.Unix(statx.seconds, int64(statx.nanos))
}

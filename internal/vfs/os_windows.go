package vfs

import (
	"errors"
	"math"
	"os"
	"syscall"
	"unsafe"
)

// syncDir only checks that dir exists: NTFS writes names to its journal, and directories can't be flushed.
func syncDir(dir string) error {
	_, err := os.Stat(dir)
	return err
}

type journaled struct{}

func (journaled) Sync() error  { return nil }
func (journaled) Close() error { return nil }

func openDir(string) (Dir, error) { return journaled{}, nil }

var diskFree = syscall.NewLazyDLL("kernel32.dll").NewProc("GetDiskFreeSpaceExW")

func free(dir string) (int64, error) {
	path, err := syscall.UTF16PtrFromString(dir)
	if err != nil {
		return 0, err
	}
	var bytes uint64
	ok, _, err := diskFree.Call(uintptr(unsafe.Pointer(path)), uintptr(unsafe.Pointer(&bytes)), 0, 0)
	if ok == 0 {
		return 0, err
	}
	return int64(min(bytes, math.MaxInt64)), nil
}

const (
	errorSharingViolation = syscall.Errno(32)
	errorHandleDiskFull   = syscall.Errno(39)
	errorDiskFull         = syscall.Errno(112)
)

func isFull(err error) bool {
	return errors.Is(err, errorDiskFull) || errors.Is(err, errorHandleDiskFull)
}

func isOpen(err error) bool { return errors.Is(err, errorSharingViolation) }

// lockFile opens name so that others can read it, but not open it for writing. It opens a symbolic
// link itself, not its target.
func lockFile(name string) (*os.File, error) {
	return openLocked(name, syscall.GENERIC_READ|syscall.GENERIC_WRITE, syscall.OPEN_ALWAYS)
}

// lockFileForReading is like lockFile, but admits other readers, and needs no permission to write.
func lockFileForReading(name string) (*os.File, error) {
	return openLocked(name, syscall.GENERIC_READ, syscall.OPEN_EXISTING)
}

func openLocked(name string, access, creation uint32) (*os.File, error) {
	path, err := syscall.UTF16PtrFromString(name)
	if err != nil {
		return nil, err
	}
	h, err := syscall.CreateFile(path, access, syscall.FILE_SHARE_READ, nil, creation,
		syscall.FILE_ATTRIBUTE_NORMAL|syscall.FILE_FLAG_OPEN_REPARSE_POINT, 0)
	if errors.Is(err, errorSharingViolation) {
		return nil, ErrLocked
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(h), name), nil
}

func unlockFile(f *os.File) error { return f.Close() }

package vfs

import (
	"errors"
	"math"
	"os"
	"syscall"

	"golang.org/x/sys/windows"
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

func free(dir string) (int64, error) {
	path, err := syscall.UTF16PtrFromString(dir)
	if err != nil {
		return 0, err
	}
	var bytes uint64
	err = windows.GetDiskFreeSpaceEx(path, &bytes, nil, nil)
	return int64(min(bytes, math.MaxInt64)), err
}

func isFull(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL) ||
		errors.Is(err, windows.ERROR_DISK_QUOTA_EXCEEDED)
}

// systemFaults lists the numbers with which Windows reports the faults of [IsMachineFault]. It never returns those of Unix.
var systemFaults = []syscall.Errno{
	windows.ERROR_IO_DEVICE, windows.ERROR_CRC, windows.ERROR_READ_FAULT, windows.ERROR_WRITE_FAULT,
	windows.ERROR_WRITE_PROTECT,
	windows.ERROR_TOO_MANY_OPEN_FILES, windows.WSAEMFILE,
	windows.ERROR_NOT_ENOUGH_MEMORY, windows.ERROR_OUTOFMEMORY, windows.ERROR_NO_SYSTEM_RESOURCES, windows.ERROR_COMMITMENT_LIMIT,
}

func isOpen(err error) bool { return errors.Is(err, windows.ERROR_SHARING_VIOLATION) }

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
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return nil, ErrLocked
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(h), name), nil
}

func unlockFile(f *os.File) error { return f.Close() }

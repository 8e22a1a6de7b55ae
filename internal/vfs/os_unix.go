//go:build unix

package vfs

import (
	"errors"
	"os"
	"syscall"
)

func openDir(dir string) (Dir, error) { return os.Open(dir) }

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func isFull(err error) bool { return errors.Is(err, syscall.EDQUOT) }

// systemFaults is empty, because [IsMachineFault] knows the numbers of Unix.
var systemFaults []syscall.Errno

func isOpen(error) bool { return false }

// lockFile opens name and locks it with flock. The lock belongs to this open file: a second attempt
// fails in the same process too, and the end of the process releases it.
func lockFile(name string) (*os.File, error) {
	return openLocked(name, os.O_RDWR|os.O_CREATE, syscall.LOCK_EX)
}

// lockFileForReading is like lockFile, but takes a shared lock, and needs no permission to write.
func lockFileForReading(name string) (*os.File, error) {
	return openLocked(name, os.O_RDONLY|syscall.O_NONBLOCK, syscall.LOCK_SH)
}

func openLocked(name string, flags, how int) (*os.File, error) {
	f, err := os.OpenFile(name, flags|syscall.O_NOFOLLOW, fileMode)
	if err != nil {
		return nil, err
	}
	for {
		err = syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
		if err != syscall.EINTR {
			break
		}
	}
	if err == syscall.EWOULDBLOCK {
		err = ErrLocked
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// unlockFile releases the lock and closes the file. Closing alone is not enough: a child process
// shares the open file, and so the lock, from its fork until its exec.
func unlockFile(f *os.File) error {
	return errors.Join(syscall.Flock(int(f.Fd()), syscall.LOCK_UN), f.Close())
}

//go:build unix

package boltlog

import (
	"os"
	"syscall"

	"go.etcd.io/bbolt"
)

// canTruncateMapped reports whether a file can be truncated while it is mapped into memory.
const canTruncateMapped = true

// duplicate returns a second descriptor of the open file f. Both share the file's lock.
func duplicate(f *os.File) (*os.File, error) {
	// ForkLock keeps a child process from inheriting the descriptor, and with it the lock.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Dup(int(f.Fd()))
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), f.Name()), nil
}

// closeForReopen closes db, whose file is f. The lock stays with the duplicate of f, so no other process gets its turn.
func closeForReopen(db *bbolt.DB, f *os.File) {
	// bbolt would release the lock through f. With f closed it can't, and reports an error after it has unmapped the file.
	_ = f.Close()
	_ = db.Close()
}

// Package vfs abstracts the file system operations that this module needs. The same storage code runs on the
// operating system's files and, in tests, on in-memory files that simulate power loss and I/O errors.
package vfs

import (
	"errors"
	"io"
)

// FS is a file system. Names are paths, separated by slashes or by the separator of the operating system.
// All methods may be called concurrently.
//
// Durability follows POSIX. The content of a file is durable after its Sync or SyncData. A name that was created,
// renamed or removed is durable after SyncDir of its directory. Nothing else is durable, except the directories that
// MkdirAll creates.
//
// Callers must obey the restrictions of Windows: close a file before you rename, replace or remove it or its
// directory. See [Mem.UseWindowsRules].
type FS interface {
	// MkdirAll creates dir and its missing parents, durably.
	MkdirAll(dir string) error
	// Create creates a file for reading and writing. It fails with fs.ErrExist if the name exists.
	Create(name string) (File, error)
	// Open opens a file for reading and writing. It fails with fs.ErrNotExist if the file is missing.
	Open(name string) (File, error)
	// OpenRead opens a file for reading. Writing to it may fail.
	OpenRead(name string) (File, error)
	// Link creates a hard link to a regular file. It fails with fs.ErrExist if to exists. It also fails across file
	// systems, and where hard links are not supported.
	Link(from, to string) error
	// Rename renames a file or directory within its directory. A file replaces an existing one.
	Rename(from, to string) error
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// List returns the base names in dir, sorted.
	List(dir string) ([]string, error)
	// SyncDir makes the creation, renaming and removal of files in dir durable. It opens dir, and so fails if the
	// process is out of file descriptors. To avoid that, call OpenDir in advance.
	SyncDir(dir string) error
	// OpenDir opens a directory, so that it can be synced later even if the process has run out of file descriptors.
	OpenDir(dir string) (Dir, error)
	// Free returns how many bytes can still be written to files in dir. A quota may allow less. It fails with
	// errors.ErrUnsupported if the system does not report free space.
	Free(dir string) (int64, error)
	// Lock takes an exclusive lock on the named file, and writes the holder's description into the file. If the lock is
	// already held, even by this process, Lock fails with ErrLocked and names the current holder. Close releases the
	// lock, and so does the end of the process.
	//
	// Lock does not follow a symbolic link, because a planted link could make it overwrite any file.
	Lock(name, holder string) (Lock, error)
}

// Lock is a lock that this process holds.
type Lock interface {
	io.Closer
	// Check returns an error if the locked file, or a directory that contains it, has been removed or replaced.
	// Another process could then take the lock.
	Check() error
}

// Dir is an open directory.
type Dir interface {
	// Sync makes the names in the directory durable.
	Sync() error
	// Close releases the descriptor. The Dir must not be used afterwards.
	Close() error
}

// File is an open file. Reads may run concurrently with a write. Errors name the operation but not
// the file, which may have been renamed; the caller knows its name.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Size returns the file's current size in bytes, including unsynced writes.
	Size() (int64, error)
	// Truncate sets the size in bytes. New bytes read as zeros.
	Truncate(size int64) error
	// Allocate extends a file to at least this size, durable after Sync. New bytes read as zeros, and
	// their disk space is reserved, so that writing there can't fail for lack of space.
	Allocate(size int64) error
	// Sync makes content and size durable. An error is final: data that was not written may be lost,
	// even if a later Sync succeeds.
	Sync() error
	// SyncData is like Sync, but may leave out metadata such as times.
	SyncData() error
	// WriteBack starts to write a range to the disk, and waits for the preceding range of the same size. Calling it
	// after each piece of a large file keeps the disk busy while the next piece is prepared. It also keeps the final
	// sync short, which would otherwise delay the syncs of other files. It makes nothing durable. Treat an error like
	// a failed Sync, because a later Sync may not report it again.
	WriteBack(offset, size int64) error
}

var (
	// ErrLocked is wrapped by the error of Lock if another holder has the lock.
	ErrLocked = errors.New("in use")
	// ErrNoSpace is wrapped by errors caused by a full disk or quota.
	ErrNoSpace = errors.New("no space left")
	// ErrNoFiles is wrapped by errors caused by too many open files, of the process or the system.
	ErrNoFiles = errors.New("too many open files")
	// ErrFileOpen is wrapped by the errors with which Windows refuses to rename or remove a file that
	// is open, in this process or in another one, such as a virus scanner.
	ErrFileOpen = errors.New("the file is open")
	// ErrCrashed is wrapped by the errors of a [Mem] that has crashed, and of files opened before
	// that.
	ErrCrashed = errors.New("crashed")
)

// IsTransient reports whether the cause of an error may go away without intervention. Such causes are a lack of space,
// a lack of file descriptors, and a file that is still open. The failed operation has changed nothing and may be
// retried, unless it was a Sync.
func IsTransient(err error) bool {
	return errors.Is(err, ErrNoSpace) || errors.Is(err, ErrNoFiles) || errors.Is(err, ErrFileOpen)
}

package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
)

// Only the user that runs the member may read its log and snapshots, whatever the umask is.
const (
	fileMode = 0o600
	dirMode  = 0o700
)

// OS returns the operating system's file system.
func OS() FS { return osFS{} }

type osFS struct{}

func (osFS) MkdirAll(dir string) error {
	dir = filepath.Clean(dir)
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return nil
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := (osFS{}).MkdirAll(parent); err != nil {
			return err
		}
	}
	if d := diskOf(dir); d != nil && d.Free() == 0 {
		return pathError("mkdir", dir, ErrNoSpace)
	}
	if err := os.Mkdir(dir, dirMode); err != nil && !errors.Is(err, fs.ErrExist) {
		return wrapShortage(err)
	}
	if info, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && isLink(dir) {
		return pathError("mkdir", dir, errDanglingLink)
	} else if err != nil || !info.IsDir() {
		return pathError("mkdir", dir, fs.ErrExist)
	}
	return wrapShortage(syncDir(parent))
}

var errDanglingLink = fmt.Errorf("%w as a symbolic link whose target is missing: mount the target's disk, or create the "+
	"target if it has never had data", fs.ErrExist)

func (osFS) Create(name string) (File, error) {
	return open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

func (osFS) Open(name string) (File, error) { return open(name, os.O_RDWR) }

func (osFS) OpenRead(name string) (File, error) { return open(name, os.O_RDONLY) }

// Link creates a hard link. It rejects a source that is a symbolic link, because linking to that would not keep the
// target's data alive. On Windows it also rejects read-only files, which can't be synced there.
func (osFS) Link(from, to string) error {
	info, err := os.Lstat(from)
	if err != nil {
		return wrapShortage(err)
	}
	if !info.Mode().IsRegular() || (runtime.GOOS == "windows" && info.Mode()&0o200 == 0) {
		return pathError("link", from, fs.ErrInvalid)
	}
	return wrapShortage(os.Link(from, to))
}

func open(name string, flag int) (File, error) {
	f, err := os.OpenFile(name, flag, fileMode)
	if err != nil {
		return nil, wrapShortage(err)
	}
	if d := diskOf(name); d != nil && flag != os.O_RDONLY {
		return d.Wrap(name, osFile{f}), nil
	}
	return osFile{f}, nil
}

func (osFS) Rename(from, to string) error {
	if filepath.Dir(from) != filepath.Dir(to) {
		return pathError("rename", to, fs.ErrInvalid)
	}
	return wrapShortage(os.Rename(from, to))
}

func (osFS) Remove(name string) error { return wrapShortage(os.Remove(name)) }

func (osFS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, wrapShortage(err)
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

func (osFS) SyncDir(dir string) error { return wrapShortage(syncDir(dir)) }

func (osFS) OpenDir(dir string) (Dir, error) {
	d, err := openDir(dir)
	return d, wrapShortage(err)
}

func (osFS) Free(dir string) (int64, error) {
	if d := diskOf(dir); d != nil {
		return d.Free(), nil
	}
	return free(dir)
}

func (osFS) Lock(name, holder string) (Lock, error) {
	f, err := lockFile(name)
	if err != nil {
		if errors.Is(err, ErrLocked) {
			err = lockedBy(name)
		}
		if isLink(name) {
			err = errLink
		}
		return nil, pathError("lock", name, wrapShortage(err))
	}
	// Reject a lock file that is a symbolic link. On Unix lockFile has already failed for a link, but on Windows it has
	// not.
	if isLink(name) {
		return nil, errors.Join(pathError("lock", name, errLink), f.Close())
	}
	text := []byte(fmt.Sprintf("pid %d %s\n%s", os.Getpid(), holder, lockVersion))
	err = f.Truncate(0)
	if err == nil {
		_, err = f.WriteAt(text, 0)
	}
	// Keep the lock even if the disk is too full to write the holder's name into the lock file. That name is used only
	// in error messages.
	if err != nil && !IsFull(err) {
		return nil, errors.Join(wrapShortage(err), unlockFile(f))
	}
	return osLock{f}, nil
}

// lockVersion is the second line of a lock file. Version 1 has only the first line, which names the holder.
const lockVersion = "version 2"

// HasLockVersion1 reports whether a release that writes version 1 was the last to take a lock. The result is false if the
// file is missing, empty or unreadable.
func HasLockVersion1(name string) bool {
	text, err := os.ReadFile(name)
	return err == nil && len(text) > 0 && !slices.Contains(text, '\n')
}

type osLock struct{ f *os.File }

func (l osLock) Close() error { return unlockFile(l.f) }

// Check fails only if the lock file is missing or was replaced. It ignores other errors, which don't prove that the
// file is gone.
func (l osLock) Check() error {
	there, err := os.Lstat(l.f.Name())
	if errors.Is(err, fs.ErrNotExist) {
		return err
	}
	held, failed := l.f.Stat()
	if err == nil && failed == nil && !os.SameFile(there, held) {
		return pathError("lock", l.f.Name(), errReplaced)
	}
	return nil
}

var errReplaced = errors.New("another file has taken the place of the locked one")

func isLink(name string) bool {
	info, err := os.Lstat(name)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

var errLink = errors.New("it is a symbolic link, which is not followed: remove the link")

// osFile hides the methods of os.File that are not in File, and wraps errors.
type osFile struct{ f *os.File }

func (o osFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := o.f.ReadAt(p, off)
	return n, wrapFileError(err)
}

func (o osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := o.f.WriteAt(p, off)
	return n, wrapFileError(err)
}

func (o osFile) Close() error { return wrapFileError(o.f.Close()) }

func (o osFile) Size() (int64, error) {
	info, err := o.f.Stat()
	if err != nil {
		return 0, wrapFileError(err)
	}
	return info.Size(), nil
}

// IsDisplaced reports whether it is certain that name no longer leads to the open file. It is false for a file that is
// not the operating system's.
func IsDisplaced(file File, name string) bool {
	o, ok := file.(osFile)
	if !ok {
		return false
	}
	there, err := os.Stat(name)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	open, err := o.f.Stat()
	return err == nil && !os.SameFile(there, open)
}

func (o osFile) Truncate(size int64) error { return wrapFileError(o.f.Truncate(size)) }

func (o osFile) Allocate(size int64) error {
	old, err := o.Size()
	if err != nil || old >= size {
		return err
	}
	if err = allocate(o.f, size); !errors.Is(err, errors.ErrUnsupported) {
		return wrapFileError(err)
	}
	return WriteZeros(o, old, size)
}

func (o osFile) Sync() error { return wrapFileError(o.f.Sync()) }

func (o osFile) SyncData() error { return wrapFileError(syncData(o.f)) }

// WriteBack falls back to syncing once per MiB where sync_file_range is unavailable, for instance in WSL.
func (o osFile) WriteBack(offset, size int64) error {
	err := writeBack(o.f, offset, size)
	if !errors.Is(err, errors.ErrUnsupported) {
		return wrapFileError(err)
	}
	if offset>>20 == (offset+size)>>20 {
		return nil
	}
	return o.SyncData()
}

// IsFull reports whether an error of package os comes from a full disk or quota.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || isFull(err) }

// IsMachineFault reports whether an error of package os says nothing about the call's arguments, but that this machine has a broken
// device or a read-only file system, too many open files, or no memory.
func IsMachineFault(err error) bool {
	is := func(errno syscall.Errno) bool { return errors.Is(err, errno) }
	return is(syscall.EIO) || is(syscall.EROFS) || is(syscall.EMFILE) || is(syscall.ENFILE) || is(syscall.ENOMEM) ||
		slices.ContainsFunc(systemFaults, is)
}

// wrapShortage wraps the system's errors in ErrNoSpace, ErrNoFiles or ErrFileOpen, so that [IsTransient] recognizes
// them on every system.
func wrapShortage(err error) error {
	switch {
	case err == nil:
		return nil
	case IsFull(err):
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	case errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE):
		return fmt.Errorf("%w: %w", ErrNoFiles, err)
	case isOpen(err):
		return fmt.Errorf("%w: %w", ErrFileOpen, err)
	}
	return err
}

// wrapFileError converts an error from an open file, so that it matches ErrNoSpace, ErrNoFiles or ErrFileOpen where
// appropriate. It also strips the file's name, because the file may have been renamed since it was opened.
func wrapFileError(err error) error {
	var named *fs.PathError
	if errors.As(err, &named) {
		err = os.NewSyscallError(named.Op, named.Err)
	}
	return wrapShortage(err)
}

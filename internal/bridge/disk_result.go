package bridge

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// ErrDiskResult is part of the error that stops a member whose state machine has answered a command with an error of the local
// disk. The other members apply that command, so this member's state would differ from theirs.
var ErrDiskResult = errors.New("the result of the command is an error of this member's disk")

// CheckResult returns an error that wraps [ErrDiskResult] if a command's result is an error of the local disk, and otherwise nil.
//
// The error does not wrap the result. After [raft.ErrDiskFull], the applier would repeat a batch that nobody has undone.
func CheckResult(result error) error {
	if !isOfLocalDisk(result) {
		return nil
	}
	return fmt.Errorf("%w: %v", ErrDiskResult, result)
}

// isOfLocalDisk reports whether err is [raft.ErrDiskFull], or says that a call of package os has found no room or a broken device.
// A bare ENOSPC does not count, because a replicated file system may return that on every member.
func isOfLocalDisk(err error) bool {
	// A result may be a nil pointer, whose methods panic.
	defer func() { _ = recover() }()
	return errors.Is(err, raft.ErrDiskFull) ||
		wrapsDiskErrno[*fs.PathError](err) || wrapsDiskErrno[*os.LinkError](err) || wrapsDiskErrno[*os.SyscallError](err)
}

func wrapsDiskErrno[E error](err error) bool {
	failed, ok := errors.AsType[E](err)
	return ok && (vfs.IsFull(failed) || errors.Is(failed, syscall.EIO))
}

package bridge

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestCheckResult(t *testing.T) {
	for _, result := range []error{
		&fs.PathError{Op: "write", Err: syscall.ENOSPC},
		fmt.Errorf("insert: %w", &fs.PathError{Op: "read", Err: syscall.EIO}),
		&os.LinkError{Op: "rename", Err: syscall.ENOSPC},
		os.NewSyscallError("fdatasync", syscall.EIO),
		fmt.Errorf("insert: %w", raft.ErrDiskFull),
	} {
		err := CheckResult(result)
		require.ErrorIs(t, err, ErrDiskResult)
		require.ErrorContains(t, err, result.Error())
		require.NotErrorIs(t, err, raft.ErrDiskFull)
	}
	for i, refusal := range []error{
		errors.New("no space left on device"),
		syscall.ENOSPC,
		&fs.PathError{Op: "open", Err: fs.ErrNotExist},
		(*fs.PathError)(nil),
	} {
		require.NoError(t, CheckResult(refusal), i)
	}
}

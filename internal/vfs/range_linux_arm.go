package vfs

import "errors"

// syncFileRange is missing from package syscall on 32-bit ARM. WriteBack syncs instead.
func syncFileRange(int, int64, int64, int) error { return errors.ErrUnsupported }

package service

import (
	"errors"

	"github.com/jraft-go/jraft/internal/badsetting"
	"github.com/jraft-go/jraft/raft"
)

// exitConfig is EX_CONFIG of sysexits.h.
const exitConfig = 78

// ExitCode returns the exit code for the result of [Run], which tells a supervisor whether to
// restart the process: 78 if a setting is wrong, so that a restart would fail again, 1 for any
// other error, and 0 for nil.
func ExitCode(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.As(err, new(badsetting.Error)), errors.Is(err, raft.ErrWrongCluster),
		errors.Is(err, raft.ErrBadConfiguration):
		return exitConfig
	}
	return 1
}

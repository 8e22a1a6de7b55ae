package callerr

import (
	"errors"

	"github.com/jraft-go/jraft/raft"
)

// CauseOf returns the error of a call without its outcome, so that it can explain the failure of another call. err may be nil.
func CauseOf(err error) error {
	if e, ok := errors.AsType[*raft.Error](err); ok {
		return e.Err
	}
	return err
}

package typed

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/extension"
	"github.com/jraft-go/jraft/raft"
)

// refuseDiskResult logs that a new command has returned an error of the local disk or operating system, and returns the error for
// the command's caller.
//
// The member goes on, because the command is in no log, and its changes are undone. The error is not final, because the
// machine may recover, or another member may lead. Nor does the error say that the command's key is unused: an earlier attempt
// may have passed its trial, and still be in flight.
func (r *runner) refuseDiskResult(command *method, result *extension.DiskResultError) error {
	if r.logger != nil {
		if unlogged, ok := command.diskResults.admit(time.Now()); ok {
			r.logger().Warn("typed: a command has returned an error of this member's disk or operating system on trial, and was refused",
				"command", command.name, "error", result.Text, "unlogged", unlogged)
		}
	}
	err := fmt.Errorf("%q was refused, because it has returned an error of the disk or operating system on member %s: %s",
		command.name, r.gate.ID(), result.Text)
	if result.IsFull {
		return fmt.Errorf("%w: %w", raft.ErrDiskFull, err)
	}
	return err
}

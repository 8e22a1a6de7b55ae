package typed

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/extension"
	"github.com/jraft-go/jraft/raft"
)

const (
	// warnCommandIO is the health warning about a [diskRefusal]. Without it, a leader with a broken disk would look healthy.
	warnCommandIO = "command-io"
	// diskRefusalShownFor is how long that warning outlasts the last refusal.
	diskRefusalShownFor = time.Minute
)

// diskRefusal describes the last command that was refused for an error of the local disk or operating system.
type diskRefusal struct {
	command, cause string
	at             time.Time
}

func (r *runner) diskRefusalWarnings() []extension.Warning {
	last := r.diskRefusal.Load()
	if last == nil || time.Since(last.at) > diskRefusalShownFor {
		return nil
	}
	return []extension.Warning{{Kind: warnCommandIO, Text: fmt.Sprintf("%q was refused, because it has returned an error of this "+
		"member's disk or operating system: %s; repair this machine, or if it leads, transfer the leadership", last.command, last.cause)}}
}

// refuseDiskResult reports that a new command has returned an error of the local disk or operating system, and returns the error for
// the command's caller.
//
// The member goes on, because the command is in no log, and its changes are undone. The error is not final, because the
// machine may recover, or another member may lead. Nor does the error say that the command's key is unused: an earlier attempt
// may have passed its trial, and still be in flight.
func (r *runner) refuseDiskResult(command *method, result *extension.DiskResultError) error {
	r.diskRefusal.Store(&diskRefusal{command.name, result.Text, time.Now()})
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

// Package format creates the errors for stored data that is intact, but was written by a release with another format.
// They wrap [raft.ErrFormat] and never [raft.ErrCorrupt], because the remedy for corruption is to discard the data.
package format

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

const upgrade = "run the newer program that wrote it, or restore a backup from before that ran"

// Version returns the error for data in a format version that this program can't read. The first argument names the
// data.
func Version(what string, found, known uint32) error {
	next := upgrade
	if found < known {
		next = "it is older than any release; take a backup with the program that wrote it, and " +
			"restore that into a new group"
	}
	return fmt.Errorf("%w: %s has format version %d, this program reads version %d: %s",
		raft.ErrFormat, what, found, known, next)
}

// Unknown returns the error for a kind, a flag or an operation that a later release has added. The caller must have
// verified the data's checksum, to rule out corruption.
func Unknown(what string, value byte) error {
	return fmt.Errorf("%w: %s is %d, which this program does not know: %s", raft.ErrFormat, what,
		value, upgrade)
}

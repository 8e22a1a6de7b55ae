package message

import (
	"crypto/sha256"
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// Report tells the leader about a follower. It goes with the answer to a heartbeat, but only while
// the leader needs something in it.
type Report struct {
	// Round is that of the heartbeat. It orders reports, and tells their age. 0: the report answers
	// none, and has only the schema.
	Round   uint64
	Version uint32
	// Withheld is how far below Version the group has to stay for now.
	Withheld uint32
	Labels   map[string]string
	Digest   Digest
	// VerifyAfter asks for a comparison of the states at a later index than this; 0: for none.
	VerifyAfter raft.Index
	// Schema is that of the follower, see [raft.Schema]; empty: there is no news of it.
	Schema string
}

// Allows returns the highest version that the group may have.
func (r *Report) Allows() uint32 { return r.Version - min(r.Withheld, r.Version) }

// Bulk implements [raft.Body].
func (*Report) Bulk() bool { return false }

// Digest is the hash of a member's state after an entry.
type Digest struct {
	Index raft.Index
	Sum   Sum // zero: the member can't compute it
}

// Sum is a SHA-256 hash.
type Sum [sha256.Size]byte

// CheckProgram returns an error if a program of that version is too old for a group.
func CheckProgram(version uint32, group *raft.Configuration) error {
	if version >= group.Version {
		return nil
	}
	return fmt.Errorf("%w: the group has version %d, but Options.Version of this program is %d, so "+
		"it may not understand the commands and snapshots; the data is intact: run a program of "+
		"version %[2]d or later", raft.ErrVersion, group.Version, version)
}

// ErrCannotApply is the error for a command that the schema of another member does not allow.
var ErrCannotApply = fmt.Errorf("%w: not every member can apply the command", raft.ErrVersion)

// CannotApply returns [ErrCannotApply] with the members, and what their program lacks.
func CannotApply(members []raft.PeerID, why error) error {
	return fmt.Errorf("%w: %v: %v; it works once all members run a release that knows it, so finish "+
		"the upgrade, or take it back", ErrCannotApply, members, why)
}

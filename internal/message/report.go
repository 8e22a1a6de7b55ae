package message

import (
	"crypto/sha256"
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// Report carries a follower's metadata to the leader. It is sent along with a heartbeat reply, but only while the
// leader needs some of its content.
type Report struct {
	// Round is the round of the heartbeat that is being answered. It orders reports, and shows their age. It is 0 if
	// the report answers no heartbeat, and then only Schema is set.
	Round   uint64
	Version uint32
	// Withheld is how far below Version the group's version has to stay for now.
	Withheld uint32
	Labels   map[string]string
	Digest   Digest
	// VerifyAfter, if not 0, asks for a comparison of the members' states at a higher index.
	VerifyAfter raft.Index
	// Schema is the follower's schema (see [raft.Schema]), or empty if this report does not update it.
	Schema string
}

// Allows returns the highest version that the group may have.
func (r *Report) Allows() uint32 { return r.Version - min(r.Withheld, r.Version) }

// Bulk implements [raft.Body].
func (*Report) Bulk() bool { return false }

// Digest is the hash of a member's state after an entry.
type Digest struct {
	Index raft.Index
	Sum   Sum // zero if the member can't compute the digest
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

// CannotApply wraps [ErrCannotApply] with the members that can't apply a command, and the reason.
func CannotApply(members []raft.PeerID, why error) error {
	return fmt.Errorf("%w: %v: %v; it works once all members run a release that knows it, so finish "+
		"the upgrade, or take it back", ErrCannotApply, members, why)
}

package message

import (
	"crypto/sha256"
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// Report carries a follower's metadata, such as its application version, labels and state hash, to the leader. It
// accompanies a heartbeat reply, but only when the leader needs an update.
type Report struct {
	// Round is the number of the heartbeat that this report answers, which tells the leader the report's age. In an
	// unsolicited report it is 0, and only the Schema field is set.
	Round   uint64
	Version uint32
	// Withheld caps the group's state machine version at Version - Withheld, so that the sender's program can still be
	// rolled back.
	Withheld uint32
	Labels   map[string]string
	Digest   Digest
	// VerifyAfter, if not 0, asks the leader to compare the digests of all members' state machines at some index after
	// this one.
	VerifyAfter raft.Index
	// Schema describes the commands that the follower's program can decode, see [raft.Schema]. If it is empty, the
	// leader keeps the schema that it knows.
	Schema string
}

// Allows returns the highest state machine version to which this follower lets the leader upgrade the group.
func (r *Report) Allows() uint32 { return r.Version - min(r.Withheld, r.Version) }

// Bulk implements [raft.Body].
func (*Report) Bulk() bool { return false }

// Digest is a hash of a member's state machine at a given log index. Members compare digests to detect divergence.
type Digest struct {
	Index raft.Index
	Sum   Sum // zero if the member can't compute the digest
}

// Sum is a SHA-256 hash.
type Sum [sha256.Size]byte

// CheckProgram returns an error if version, the application version of this program, is lower than the version to which
// the group has been upgraded.
func CheckProgram(version uint32, group *raft.Configuration) error {
	if version >= group.Version {
		return nil
	}
	return fmt.Errorf("%w: the group has version %d, but Options.Version of this program is %d, so "+
		"it may not understand the commands and snapshots; the data is intact: run a program of "+
		"version %[2]d or later", raft.ErrVersion, group.Version, version)
}

// ErrCannotApply rejects a command that another member's program could not apply, according to the [raft.Schema] that
// the member has published.
var ErrCannotApply = fmt.Errorf("%w: not every member can apply the command", raft.ErrVersion)

// CannotApply wraps [ErrCannotApply] with the members that can't apply a command, and the reason.
func CannotApply(members []raft.PeerID, why error) error {
	return fmt.Errorf("%w: %v: %v; it works once all members run a release that knows it, so finish "+
		"the upgrade, or take it back", ErrCannotApply, members, why)
}

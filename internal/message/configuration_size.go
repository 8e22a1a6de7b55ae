package message

import (
	"fmt"
	"math"

	"github.com/jraft-go/jraft/raft"
)

const (
	// MaxDecodedSize is the size of the largest configuration that a member decodes.
	MaxDecodedSize = 64 << 10
	// MaxFullSize limits the [FullSize] of a new configuration. The rest of MaxDecodedSize is for the numbers that a
	// leader may add later, for the metadata that it can't drop, and for the message around the configuration. These
	// take up to about 480 bytes.
	MaxFullSize = MaxDecodedSize - 512
)

// FullSize returns the encoded size that c has once a leader has recorded the group's ID and the data directory ID of each
// voter. It leaves out the members' metadata, which a leader drops if there is no room.
func FullSize(c raft.Configuration) int {
	full := raft.Configuration{
		Voters: c.Voters, Learners: c.Learners, Outgoing: c.Outgoing, Moved: c.Moved, Unconfirmed: c.Unconfirmed,
		Origin: math.MaxUint32, Life: math.MaxUint64,
	}
	SetIncarnations(&full, func(raft.PeerID) uint64 { return math.MaxUint64 })
	return len(raft.EncodeConfiguration(full))
}

// CheckSize returns an error that wraps [raft.ErrBadConfiguration] if the [FullSize] of c exceeds limit. A leader would fail
// when it appends such a configuration, or could not send it.
func CheckSize(c raft.Configuration, limit int) error {
	size := FullSize(c)
	if size <= limit {
		return nil
	}
	counted := ""
	if c.Joint() {
		counted = " while it has both the old and the new voters"
	}
	return fmt.Errorf("%w: it would take %d bytes%s, the limit is %d; use fewer members, or shorter IDs and addresses",
		raft.ErrBadConfiguration, size, counted, limit)
}

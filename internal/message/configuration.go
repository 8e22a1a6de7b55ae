package message

import (
	"fmt"
	"math"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// ForeignIncarnation is the incarnation of every data directory in a group with members of another Raft library, whose
// protocol can't distinguish data directories. In such a group every vote counts, as in the Raft paper, so a member
// whose disk was replaced must be removed before it comes back.
const ForeignIncarnation = 1

// GivenUpIncarnation is a reserved incarnation (the ID of a data directory). A member stores it when it stops
// permanently because a forced recovery (ResetPeers) has excluded it from the group.
const GivenUpIncarnation = math.MaxUint64

// PortableLife is the fixed life ID of all groups that are stored in another Raft library's format. A life ID is
// normally random, and distinguishes groups that were bootstrapped under the same name, but that format has no field
// for it. The value's lowest bits mean "assigned to an existing group", as opposed to "chosen at bootstrap".
const PortableLife = 1

// WithOrigin returns the initial configuration of a group with its Origin set. The origin is the same on all members if
// they list the same peers in the same order.
func WithOrigin(first raft.Configuration) raft.Configuration {
	first.Origin = 0
	first.Origin = max(1, raft.Checksum(raft.EncodeConfiguration(first)))
	return first
}

// Imported returns the initial configuration of a group that is created from a backup. It computes a new Origin, the
// checksum that identifies a group, from the peers and the backup. So members that import the same backup with the same
// peers accept each other, while the old group's members, of any release, reject them.
func Imported(first raft.Configuration, backup raft.SnapshotMeta) raft.Configuration {
	first.Index, first.Origin = backup.Configuration.Index, 0
	// Hash only the fields of the old configuration that don't depend on which member wrote the backup.
	old := raft.Configuration{
		Origin: backup.Configuration.Origin, Incarnations: backup.Configuration.Incarnations,
	}
	sum := slices.Concat(raft.EncodeConfiguration(first), raft.EncodeConfiguration(old),
		[]byte(backup.Last.String()))
	first.Origin = max(1, raft.Checksum(sum))
	first.Version = backup.Configuration.Version
	return first
}

// ImportedHeld is like [Imported], but for a held backup: a backup whose group starts with its background work
// suspended (see snapshot.HoldExport).
//
// A held backup has the same log position as its original, but a different state. So ImportedHeld returns a different
// Origin (group identity) than Imported, to keep members with the two states from forming one group.
func ImportedHeld(first raft.Configuration, backup raft.SnapshotMeta) raft.Configuration {
	first = Imported(first, backup)
	// Add 1, but skip 0 on overflow.
	first.Origin = first.Origin%math.MaxUint32 + 1
	return first
}

// EmptyStart describes the initial snapshot of a group whose first entry has an index above 1. The snapshot contains
// the empty state.
func EmptyStart(first raft.Configuration, index raft.Index) raft.SnapshotMeta {
	meta := raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: index - 1}, State: index - 1}
	meta.Configuration.Index = meta.Last.Index
	meta.Configuration = Imported(first, meta)
	return meta
}

// IsEmptyStart reports whether meta is a result of [EmptyStart].
func IsEmptyStart(meta raft.SnapshotMeta) bool {
	start := EmptyStart(meta.Configuration, meta.Last.Index+1)
	return meta.Last == start.Last && meta.Configuration.Origin == start.Configuration.Origin
}

// SetIncarnations records each voter's incarnation (the ID of its data directory) in c, as returned by number(id). If
// the result is 0, the voter gets no record, so its vote does not count.
func SetIncarnations(c *raft.Configuration, number func(raft.PeerID) uint64) {
	c.Incarnations = nil
	for _, p := range c.Members() {
		if !c.IsVoter(p.ID) {
			continue
		}
		if n := number(p.ID); n != 0 {
			c.Incarnations = append(c.Incarnations, raft.Incarnation{ID: p.ID, Number: n})
		}
	}
}

// NoteRecovery records in the configuration next that a forced recovery (ResetPeers) has created it, in the given log
// entry. It does nothing if the group is stored in another Raft library's format, which has no field for this.
func NoteRecovery(next *raft.Configuration, entry raft.LogID) {
	if next.Life != PortableLife {
		next.Recovery = entry
	}
}

// CheckNoWitness returns an error if one of the voters is a witness, or was a witness in the previous configuration. It
// guards forced recoveries and imports, because a witness has no state from which the group could restart.
func CheckNoWitness(before *raft.Configuration, voters []raft.Peer) error {
	for _, p := range voters {
		if p.Priority == raft.Witness || before.IsWitness(p.ID) {
			return fmt.Errorf("%w: %s is a witness, which has no state to begin from: name only full "+
				"members, and add the witness afterwards with an empty directory",
				raft.ErrBadConfiguration, p.ID)
		}
	}
	return nil
}

// Successor derives a new incarnation (the ID of a data directory) from the previous one. A member switches to it when
// its address changes, so that a copy of its directory at the old address can no longer vote. See [raft.Incarnation].
func Successor(of uint64, random uint32) uint64 {
	next := of<<32 | uint64(max(random, ForeignIncarnation+1))
	if next == of {
		next ^= 1 << 31
	}
	return next
}

// Succeeds reports whether [Successor] could have derived the first argument from the second. Both are IDs of data
// directories, see [raft.Incarnation].
func Succeeds(next, of uint64) bool {
	return next != 0 && of != 0 && next != of && uint32(next>>32) == uint32(of)
}

// SameVoters reports whether the same peers vote in both configurations, with any address and
// priority. Neither may be joint.
func SameVoters(a, b *raft.Configuration) bool {
	if len(a.Voters) != len(b.Voters) {
		return false
	}
	for _, p := range a.Voters {
		if !slices.ContainsFunc(b.Voters, func(q raft.Peer) bool { return q.ID == p.ID }) {
			return false
		}
	}
	return true
}

// CopyMetadata carries metadata over from the old configuration to the next one. It copies the group's application
// version, and each remaining member's description, command schema, and result in the last consistency check.
func CopyMetadata(next, before *raft.Configuration) {
	gone := func(id raft.PeerID) bool {
		_, member := next.Peer(id)
		return !member
	}
	earlier := before.Clone()
	v := &earlier.Verification
	for _, list := range [...]*[]raft.PeerID{&v.Agreed, &v.Diverged, &v.Disputed} {
		*list = slices.DeleteFunc(*list, gone)
	}
	next.Version, next.Verification = earlier.Version, *v
	next.Descriptions = slices.DeleteFunc(earlier.Descriptions,
		func(d raft.Description) bool { return gone(d.ID) })
	next.Schemas = nil
	for _, s := range earlier.Schemas {
		if s.Members = slices.DeleteFunc(s.Members, gone); len(s.Members) > 0 {
			next.Schemas = append(next.Schemas, s)
		}
	}
}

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

// GivenUpIncarnation marks the data directory of a member that has stopped permanently, because a forced recovery
// (ResetPeers) has excluded it from the group.
const GivenUpIncarnation = math.MaxUint64

// PortableLife is the life ID of every group that is stored in another library's format, which has no field for a
// random ID. Its lowest bits classify it as an ID that was assigned to an existing group, not chosen at bootstrap.
const PortableLife = 1

// WithOrigin returns the initial configuration of a group with its Origin set. The origin is the same on all members if
// they list the same peers in the same order.
func WithOrigin(first raft.Configuration) raft.Configuration {
	first.Origin = 0
	first.Origin = max(1, raft.Checksum(raft.EncodeConfiguration(first)))
	return first
}

// Imported returns the initial configuration of a group that is created from a backup. Its origin is the same on all
// members that are given the same peers and the same backup. It differs from the old group's origin, so the old group's
// members, of any release, reject the new group.
func Imported(first raft.Configuration, backup raft.SnapshotMeta) raft.Configuration {
	first.Index, first.Origin = backup.Configuration.Index, 0
	old := raft.Configuration{ // only the fields that are equal in all members' backups at that index
		Origin: backup.Configuration.Origin, Incarnations: backup.Configuration.Incarnations,
	}
	sum := slices.Concat(raft.EncodeConfiguration(first), raft.EncodeConfiguration(old),
		[]byte(backup.Last.String()))
	first.Origin = max(1, raft.Checksum(sum))
	first.Version = backup.Configuration.Version
	return first
}

// ImportedHeld is like [Imported], but for a backup that is marked to hold the group (see snapshot.HoldExport). It
// returns a different origin than Imported. The mark changes the backup's state but not its log position. With equal
// origins, members that imported the marked backup and members that imported the unmarked one would form one group.
func ImportedHeld(first raft.Configuration, backup raft.SnapshotMeta) raft.Configuration {
	first = Imported(first, backup)
	first.Origin = first.Origin%math.MaxUint32 + 1 // the next number that is not 0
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

// SetIncarnations records in c the incarnation that number returns for each voter. A voter for which it returns 0 is
// left out, so that its vote does not count.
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

// NoteRecovery marks next as the configuration of a forced recovery, which is stored in the given entry. It does
// nothing for a group in another library's format, which has no such field.
func NoteRecovery(next *raft.Configuration, entry raft.LogID) {
	if next.Life != PortableLife {
		next.Recovery = entry
	}
}

// CheckNoWitness returns an error if a witness is among the voters with which a group restarts after a forced recovery
// or an import. before is the group's previous configuration.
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

// Successor returns a new incarnation for a member whose address has changed. See [raft.Incarnation].
func Successor(of uint64, random uint32) uint64 {
	next := of<<32 | uint64(max(random, ForeignIncarnation+1))
	if next == of {
		next ^= 1 << 31
	}
	return next
}

// Succeeds reports whether the incarnation next is a [Successor] of the incarnation of.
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

// CopyMetadata copies the group's version from before to next. For the members that remain in next, it also copies
// their descriptions, their schemas, and the results of the last state comparison.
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

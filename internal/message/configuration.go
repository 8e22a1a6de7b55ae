package message

import (
	"fmt"
	"math"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// ForeignIncarnation is the number of every data directory in a group with members of another Raft
// library, whose protocol can't tell one directory from another. So there every vote counts, as in
// the Raft paper, and a member whose disk was replaced must be removed before it comes back.
const ForeignIncarnation = 1

// GivenUpIncarnation is the number of a data directory whose member has stopped for good, because
// the group was recovered without it.
const GivenUpIncarnation = math.MaxUint64

// PortableLife is the life of every group that keeps its data in the format of another library,
// which has no place for a random one. Its lowest bits say that it was adopted, not founded.
const PortableLife = 1

// WithOrigin returns the first configuration of a group with its Origin set. It is the same on all
// members if they list the same peers in the same order.
func WithOrigin(first raft.Configuration) raft.Configuration {
	first.Origin = 0
	first.Origin = max(1, raft.Checksum(raft.EncodeConfiguration(first)))
	return first
}

// Imported returns the first configuration of a group that is made from a backup. Its origin is the
// same on all members that are given the same peers and the same backup, and is not that of the old
// group: members of any release refuse it.
func Imported(first raft.Configuration, backup raft.SnapshotMeta) raft.Configuration {
	first.Index, first.Origin = backup.Configuration.Index, 0
	old := raft.Configuration{ // what all members have in their backups of that index
		Origin: backup.Configuration.Origin, Incarnations: backup.Configuration.Incarnations,
	}
	sum := slices.Concat(raft.EncodeConfiguration(first), raft.EncodeConfiguration(old),
		[]byte(backup.Last.String()))
	first.Origin = max(1, raft.Checksum(sum))
	first.Version = backup.Configuration.Version
	return first
}

// EmptyStart describes the snapshot with which a group begins whose first entry has an index above
// 1. It holds the empty state.
func EmptyStart(first raft.Configuration, index raft.Index) raft.SnapshotMeta {
	meta := raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: index - 1}, State: index - 1}
	meta.Configuration.Index = meta.Last.Index
	meta.Configuration = Imported(first, meta)
	return meta
}

// IsEmptyStart reports whether [EmptyStart] has described a snapshot.
func IsEmptyStart(meta raft.SnapshotMeta) bool {
	start := EmptyStart(meta.Configuration, meta.Last.Index+1)
	return meta.Last == start.Last && meta.Configuration.Origin == start.Configuration.Origin
}

// SetIncarnations lists for each voter the number that number returns. If that is 0 the voter has
// no vote.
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

// NoteRecovery notes in the configuration of a reset that it is one, and which entry has it. The
// format of another library has no place for that.
func NoteRecovery(next *raft.Configuration, entry raft.LogID) {
	if next.Life != PortableLife {
		next.Recovery = entry
	}
}

// CheckNoWitness returns an error if a witness is among the voters with which a group begins anew,
// after a recovery or an import. Before is the configuration that the group had.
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

// Successor returns a number that a directory may take after a move, see [raft.Incarnation].
func Successor(of uint64, random uint32) uint64 {
	next := of<<32 | uint64(max(random, ForeignIncarnation+1))
	if next == of {
		next ^= 1 << 31
	}
	return next
}

// Succeeds reports whether a number is a [Successor] of another.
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

// CopyMetadata gives a configuration the version of an earlier one, and what that says about the
// members that remain: their descriptions and schemas, and how their states compared.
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

package message

import (
	"fmt"
	"math"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// ForeignIncarnation is the fixed data directory ID ([raft.Incarnation]) in a group that includes members of another
// Raft library. The ID is normally random and reveals a replaced disk, but the other library's protocol can't carry it.
// So in such a group, a member whose disk was replaced must be removed before it rejoins.
const ForeignIncarnation = 1

// GivenUpIncarnation marks a member that has stopped permanently, because a forced recovery (ResetPeers) excluded it
// from the group. The member stores this value in place of its data directory's random ID ([raft.Incarnation]).
const GivenUpIncarnation = math.MaxUint64

// PortableLife replaces a group's random ID (Configuration.Life) if the group is stored in another Raft library's
// format, which has no room for the ID. The value 1 has the low bits of an ID that was assigned after bootstrap.
const PortableLife = 1

// WithOrigin returns a group's initial configuration with the Origin field set to its checksum, which identifies the
// group. Members compute the same checksum if they list the same peers in the same order.
func WithOrigin(first raft.Configuration) raft.Configuration {
	first.Origin = 0
	first.Origin = max(1, raft.Checksum(raft.EncodeConfiguration(first)))
	return first
}

// Imported returns the initial configuration of a group that is created from a backup. Members talk to each other only
// if they have the same Origin, a checksum that Imported computes from the peers and the backup. Members that import
// the same backup with the same peers therefore form a group. Members of the old group reject them, whichever release
// they run.
func Imported(first raft.Configuration, backup raft.SnapshotMeta) raft.Configuration {
	first.Index, first.Origin = backup.Configuration.Index, 0
	// Members may import backups of the same state that different members wrote, and must still compute the same
	// checksum. So hash only the configuration fields that are equal in all such backups.
	old := raft.Configuration{
		Origin: backup.Configuration.Origin, Incarnations: backup.Configuration.Incarnations,
	}
	sum := slices.Concat(raft.EncodeConfiguration(first), raft.EncodeConfiguration(old),
		[]byte(backup.Last.String()))
	first.Origin = max(1, raft.Checksum(sum))
	first.Version = backup.Configuration.Version
	return first
}

// ImportedHeld is like [Imported], but for a backup that snapshot.HoldExport has modified. It computes a different
// group identity (Origin). Members that imported the unmodified backup have a different state at the same index, and so
// must not join this group.
func ImportedHeld(first raft.Configuration, backup raft.SnapshotMeta) raft.Configuration {
	first = Imported(first, backup)
	// Add 1 to get a different group identity. Skip 0, which means "not set".
	first.Origin = first.Origin%math.MaxUint32 + 1
	return first
}

// EmptyStart supports a new group that is configured to start its log at an index above 1. It returns the metadata of
// an empty snapshot that stands in for all entries before that index.
func EmptyStart(first raft.Configuration, index raft.Index) raft.SnapshotMeta {
	meta := raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: index - 1}, State: index - 1}
	meta.Configuration.Index = meta.Last.Index
	meta.Configuration = Imported(first, meta)
	return meta
}

// IsEmptyStart reports whether meta describes the empty placeholder snapshot of a group whose log starts at an index
// above 1. See [EmptyStart].
func IsEmptyStart(meta raft.SnapshotMeta) bool {
	start := EmptyStart(meta.Configuration, meta.Last.Index+1)
	return meta.Last == start.Last && meta.Configuration.Origin == start.Configuration.Origin
}

// SetIncarnations records in c the ID of each voter's data directory ([raft.Incarnation]), which the callback supplies.
// If the callback returns 0, no ID is recorded for that voter, and its votes don't count.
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

// NoteRecovery marks a configuration as created by a forced recovery (ResetPeers) at the given entry. It skips groups
// stored in another Raft library's format, which has no field for this.
func NoteRecovery(next *raft.Configuration, entry raft.LogID) {
	if next.Life != PortableLife {
		next.Recovery = entry
	}
}

// AreTwoRecoveries reports whether a and b are the terms of two different forced recoveries. Those are random, so the terms
// of the logs that continue them don't tell which log is newer.
func AreTwoRecoveries(a, b raft.Term) bool { return a != 0 && b != 0 && a != b }

// CheckNoWitness returns an error if one of the voters is a witness, or was a witness in the previous configuration. It
// guards forced recoveries and imports, because a witness has no state from which the group could restart.
func CheckNoWitness(before *raft.Configuration, voters []raft.Peer) error {
	for _, p := range voters {
		if p.Priority == raft.Witness || before.IsWitness(p.ID) {
			return fmt.Errorf("%w: %s is a witness, which has no state to begin from: name only full "+
				"members, and add the witness afterwards with an empty directory. To keep its entries, "+
				"give its old directory to raftctl dir recover",
				raft.ErrBadConfiguration, p.ID)
		}
	}
	return nil
}

// Successor derives a new data directory ID ([raft.Incarnation]) for a member that has moved to another address. The
// new ID invalidates any copy of the directory at the old address, which could otherwise vote a second time.
func Successor(of uint64, random uint32) uint64 {
	next := of<<32 | uint64(max(random, ForeignIncarnation+1))
	if next == of {
		next ^= 1 << 31
	}
	return next
}

// Succeeds reports whether [Successor] could have derived the first data directory ID from the second.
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

// maxFormerDiverged limits how many removed members a configuration lists as diverged. Most never return, so the list
// would otherwise outgrow what decoders accept.
const maxFormerDiverged = 32

// CopyMetadata copies the fields Version, Descriptions, Schemas and Verification from the old configuration to the new
// one. It omits the data of removed members, except that they stay listed as diverged, because a removal repairs no state.
func CopyMetadata(next, before *raft.Configuration) {
	gone := func(id raft.PeerID) bool {
		_, member := next.Peer(id)
		return !member
	}
	earlier := before.Clone()
	v := &earlier.Verification
	for _, list := range [...]*[]raft.PeerID{&v.Agreed, &v.Disputed} {
		*list = slices.DeleteFunc(*list, gone)
	}
	var members, former []raft.PeerID
	for _, id := range v.Diverged {
		switch {
		case next.IsWitness(id):
			// The member has returned without a state, so no comparison could clear it.
		case !gone(id):
			members = append(members, id)
		case len(former) < maxFormerDiverged:
			former = append(former, id)
		}
	}
	// This order puts the members that were removed longest ago at the end, where they are dropped first.
	v.Diverged = append(members, former...)
	next.Version, next.Verification = earlier.Version, *v
	next.Descriptions = slices.DeleteFunc(earlier.Descriptions,
		func(d raft.Description) bool { return gone(d.ID) })
	next.Schemas = nil
	for _, s := range earlier.Schemas {
		s.Members = slices.DeleteFunc(s.Members, gone)
		if len(s.Members) > 0 {
			next.Schemas = append(next.Schemas, s)
		}
	}
}

// DivergedMembers returns the entries of Verification.Diverged that are members of conf.
func DivergedMembers(conf *raft.Configuration) (ids []raft.PeerID) {
	for _, id := range conf.Verification.Diverged {
		if _, member := conf.Peer(id); member {
			ids = append(ids, id)
		}
	}
	return ids
}

// VerificationAfterRecovery returns what remains of the last comparison of the states after a forced recovery on the
// given member. A recovery changes no state, so the states that differ must still be reported.
//
// The recovered member never stays diverged, because the operator has chosen it to lead and to send snapshots. If it has
// diverged, the compared voters become disputed, unless it is the only one.
func VerificationAfterRecovery(before *raft.Configuration, voters []raft.Peer, recovered raft.PeerID) raft.Verification {
	next := raft.Configuration{Voters: voters}
	CopyMetadata(&next, before)
	v := next.Verification
	if slices.Contains(v.Diverged, recovered) {
		v = raft.Verification{Index: v.Index, Disputed: slices.Concat(v.Agreed, DivergedMembers(&next), v.Disputed)}
	}
	if len(v.Disputed) < 2 {
		v.Disputed = nil
	}
	if len(v.Diverged)+len(v.Disputed) == 0 {
		return raft.Verification{}
	}
	v.Pending = 0
	return v
}

// Reaches reports whether a log that begins after base continues a snapshot, directly or after a gap of no-op entries
// (see [raft.Configuration].SkipTo), or the snapshot replaces that log.
func Reaches(snapshot *raft.SnapshotMeta, base raft.LogID) bool {
	return base.Index <= snapshot.Last.Index || base == snapshot.Configuration.SkipTo || Overwrites(snapshot.Last, base)
}

// Overwrites reports whether a committed entry proves that a log that begins after base has an overwritten gap. No log
// can have both entries, because terms never decrease along a log.
func Overwrites(committed, base raft.LogID) bool {
	return committed.Index < base.Index && committed.Term > base.Term && base.Term != 0
}

// SameDataDir reports whether two IDs identify the same data directory. They need not be equal, because a member
// derives a new ID from its old one when its address changes.
func SameDataDir(now, earlier uint64) bool {
	return now == earlier || Succeeds(now, earlier)
}

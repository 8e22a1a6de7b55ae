package schema

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Group holds all that a member derives from one configuration. It is immutable.
type Group struct {
	// Version is the group's application version; see typed.Since.
	Version uint64
	// Life and Recovery are the fields of the configuration.
	Life     uint64
	Recovery raft.LogID
	Others   Others
	// NotAtomic lists the members that lack this program's option typed.Atomic. Any such member disables the rollback
	// of failed commands.
	NotAtomic []raft.PeerID
	// Unfilled lists the unique indexes that the leader must not enforce yet. PartlyFilled lists those that the leader
	// enforces only while they have no duplicates. See [Catalog.unfilledIndexes].
	Unfilled, PartlyFilled []*pack.Index
	// Unguarded is the result of [Catalog.CheckGuard].
	Unguarded error
	// Zeros selects which zero-valued fields are left out of the state's hash, so that members on different releases
	// compute the same hash.
	Zeros pack.Zeros
	// LocalTimes is true while a voter may run release 6 of this library. That release decodes types that wrap a
	// time.Time in the local time zone, and later releases use a fixed UTC offset. Calendar arithmetic can differ
	// between the two, so all members then use the local zone, also in a replay.
	LocalTimes bool

	// schemas lists the members' programs, the oldest first.
	schemas []raft.Schema
	// behind lists the other members that are not known to have this member's level.
	behind []memberLevel
	// lowest is the lowest level of any member.
	lowest level
	// prevails is true if a member whose program conflicts with this one is no reason to refuse commands.
	prevails bool
}

type memberLevel struct {
	id    raft.PeerID
	level level
}

// newGroup returns the Group of the member self, which is "" if no member runs the state machine.
func (all *Catalog) newGroup(c raft.Configuration, self raft.PeerID) *Group {
	full := withoutWitness(c)
	// All members must choose the same digest and the same time zones, also in a replay. Earlier releases take a witness
	// for a member of release 6 when they make these choices, so do the same until all members have the correction.
	agreed := &c
	if all.allKnowWitnesses(&full) {
		agreed = &full
	}
	g := &Group{
		Version: uint64(c.Version), Life: c.Life, Recovery: c.Recovery, Others: all.othersIn(&full, self),
		Unguarded: all.CheckGuard(c.Schemas), Zeros: digestZeros(agreed),
		schemas: full.Schemas, lowest: ownLevel, prevails: all.tally(&full).prevails(),
	}
	g.Unfilled, g.PartlyFilled = all.unfilledIndexes(&full)
	if self == "" {
		return g
	}
	g.LocalTimes = slices.ContainsFunc(agreed.Voters, func(p raft.Peer) bool { return !hasSchema(agreed, p.ID) })
	if all.program.Atomic {
		g.NotAtomic = all.notAtomic(&full)
	}
	for _, p := range full.Members() {
		if l := all.levelOf(&full, p.ID); l < ownLevel && p.ID != self {
			g.behind, g.lowest = append(g.behind, memberLevel{p.ID, l}), min(g.lowest, l)
		}
	}
	return g
}

// notAtomic returns the members that are known to run without typed.Atomic. Members that have not reported yet don't
// count, so that rollback works in a new group from the start.
func (all *Catalog) notAtomic(c *raft.Configuration) (lacking []raft.PeerID) {
	for _, noted := range c.Schemas {
		if s := all.find(noted.Data); s != nil && !s.isAtomic() {
			lacking = append(lacking, noted.Members...)
		}
	}
	slices.Sort(lacking)
	return lacking
}

// withoutWitness returns c with only the members that run the application. A witness has no state machine, so it never
// reports a schema, and its release does not matter to this package.
func withoutWitness(c raft.Configuration) raft.Configuration {
	full := c.Clone()
	isWitness := func(p raft.Peer) bool { return c.IsWitness(p.ID) }
	full.Voters = slices.DeleteFunc(full.Voters, isWitness)
	full.Outgoing = slices.DeleteFunc(full.Outgoing, isWitness)
	full.Learners = slices.DeleteFunc(full.Learners, isWitness)
	return full
}

// allKnowWitnesses reports whether the members of full, a configuration without a witness, are known to tell a witness
// from an old release. A learner that has not reported yet does not count, or adding one would change the result.
func (all *Catalog) allKnowWitnesses(full *raft.Configuration) bool {
	return all.allAtLeast(full, levelLeaderTrial) &&
		!slices.ContainsFunc(full.Voters, func(p raft.Peer) bool { return !hasSchema(full, p.ID) })
}

// hasSchema reports whether a member has announced which commands it supports, as this library does since release 7.
func hasSchema(c *raft.Configuration, id raft.PeerID) bool {
	return slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
		return slices.Contains(s.Members, id)
	})
}

// digestZeros decides whether the state's hash includes zero-valued fields whose type has a MarshalBinary method.
//
// They are omitted only during a rolling upgrade of the application, when a newly added field would make old and new
// members hash differently. They are never omitted if a member is missing from c.Schemas: it may run release 6 of this
// library, which always hashes them.
func digestZeros(c *raft.Configuration) pack.Zeros {
	if len(c.Schemas) < 2 {
		return pack.KeepZero
	}
	for _, p := range c.Members() {
		if !hasSchema(c, p.ID) {
			return pack.KeepZero
		}
	}
	return pack.OmitBlank
}

// CheckControl returns an error unless all members are known to have the built-in commands, and to understand a hold.
func (g *Group) CheckControl() error {
	var outdated []raft.PeerID
	for _, m := range g.behind {
		if m.level < levelControl {
			outdated = append(outdated, m.id)
		}
	}
	if outdated == nil {
		return nil
	}
	return fmt.Errorf("%w: the members %v are not known to run release 8 of the library; upgrade, start or remove them",
		raft.ErrVersion, outdated)
}

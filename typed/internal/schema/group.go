package schema

import (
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
	// NotAtomic lists the members whose program has no atomic commands, while this one has. Any such member disables the rollback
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
	// LocalTimes is true if the configuration lacks the schema of a voter, as do all that release 6 has stored. That
	// release decoded types that wrap a time.Time in the local time zone, instead of with a fixed UTC offset. Calendar
	// arithmetic can differ between the two, so stored entries must keep the zone with which they were first applied.
	LocalTimes bool

	// schemas lists the members' programs, the oldest first.
	schemas []raft.Schema
	// prevails is true if a member whose program conflicts with this one is no reason to refuse commands.
	prevails bool
}

// newGroup returns the Group of the member self, which is "" if no member runs the state machine.
func (all *Catalog) newGroup(c raft.Configuration, self raft.PeerID) *Group {
	full := withoutWitness(c)
	// All members must choose the same digest and the same time zones, also in a replay. Under a stored configuration
	// with a schema below levelWitnesses, a witness counted as a member without a schema in these choices.
	agreed := &c
	if all.allKnowWitnesses(&full) {
		agreed = &full
	}
	g := &Group{
		Version: uint64(c.Version), Life: c.Life, Recovery: c.Recovery, Others: all.othersIn(&full, self),
		Unguarded: all.CheckGuard(c.Schemas), Zeros: digestZeros(agreed),
		schemas: full.Schemas, prevails: all.tally(&full).prevails(),
	}
	g.Unfilled, g.PartlyFilled = all.unfilledIndexes(&full)
	if self == "" {
		return g
	}
	g.LocalTimes = slices.ContainsFunc(agreed.Voters, func(p raft.Peer) bool { return !hasSchema(agreed, p.ID) })
	if all.program.Atomic {
		g.NotAtomic = all.notAtomic(&full)
	}
	return g
}

// notAtomic returns the members that are known to run without atomic commands. Members that have not reported yet don't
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

// allKnowWitnesses reports whether the members of full, a configuration without a witness, all have levelWitnesses.
// A learner that has not reported yet does not count, or adding one would change the result.
func (all *Catalog) allKnowWitnesses(full *raft.Configuration) bool {
	return all.allAtLeast(full, levelWitnesses) &&
		!slices.ContainsFunc(full.Voters, func(p raft.Peer) bool { return !hasSchema(full, p.ID) })
}

// hasSchema reports whether a member has announced which commands it supports.
func hasSchema(c *raft.Configuration, id raft.PeerID) bool {
	return slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
		return slices.Contains(s.Members, id)
	})
}

// digestZeros decides whether the state's hash includes zero-valued fields whose type has a MarshalBinary method.
//
// They are omitted only during a rolling upgrade of the application, when a newly added field would make old and new
// members hash differently. They are never omitted if a member is missing from c.Schemas, because the members that stored
// such a configuration have hashed them, and a replay must get the same hash.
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

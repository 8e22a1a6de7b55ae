package schema

import (
	"math"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// level says which features of this package a member's library has. Each level includes all lower ones. A member
// announces its level in its [schema], and a new feature asks only for this number; see docs/internals/FORMAT.md.
type level uint64

const (
	// levelNone is the level of release 6, which reports no schema, and of a member that has not reported one yet.
	levelNone level = iota
	// levelSchemas is the level of release 7.
	levelSchemas
	// levelControl is the level of release 8, which has the built-in commands, and keys that expire early.
	levelControl
	// levelLeaderTrial means that the member, as a leader, tries each typed.Atomic command at its exact place in the log.
	// Such a member also knows that a witness runs no program.
	levelLeaderTrial
	// levelRandomFields means that the member decodes the hash of a request. It came with the same release.
	levelRandomFields = levelLeaderTrial

	ownLevel = levelLeaderTrial
)

// levelName is the name under which a schema stores the level.
const levelName = "\xc1level"

// level returns the level of the library that has written the schema. A nil schema is too new to be decoded, so it has
// every feature that this release knows.
func (s *schema) level() level {
	if s == nil {
		return math.MaxUint64
	}
	if announced := s.outline.Number(levelName); announced != 0 {
		return level(announced)
	}
	// Releases 7 and 8 announce no level.
	if s.outline.Has([]byte(wire.ReleaseName)) {
		return levelControl
	}
	return levelSchemas
}

// levelOf returns the level that a member has announced in the configuration c.
func (all *Catalog) levelOf(c *raft.Configuration, id raft.PeerID) level {
	for _, s := range c.Schemas {
		if slices.Contains(s.Members, id) {
			return all.find(s.Data).level()
		}
	}
	return levelNone
}

// allAtLeast reports whether all schemas in the configuration c have at least the given level. It ignores the members
// that have reported no schema.
func (all *Catalog) allAtLeast(c *raft.Configuration, l level) bool {
	return !slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool { return all.find(s.Data).level() < l })
}

// NotesRestore reports whether to record the log index at which a backup is
// restored. That is safe only if c.Schemas shows that the members run release 8 or later of this library.
//
// Release 7 omits the index from snapshots. Members would then permanently disagree on typed.Event.History, which is
// derived from it.
func (all *Catalog) NotesRestore(c raft.Configuration) bool {
	return len(c.Schemas) > 0 && all.allAtLeast(&c, levelControl)
}

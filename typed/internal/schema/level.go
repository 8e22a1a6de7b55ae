package schema

import (
	"math"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// level identifies the release of this library that has written a [schema]. Every running member has ownLevel or a higher
// one, but a stored configuration may have schemas of any level. A replay must make the choices that the members made when
// they first applied that configuration; see docs/internals/FORMAT.md.
type level uint64

const (
	// levelSchemas is the level of a schema that release 7 has stored.
	levelSchemas level = iota + 1
	// levelRestores is the level of a schema that release 8 has stored. Its members record where a backup was restored.
	levelRestores
	// levelWitnesses means that the members don't take a witness for a member that has not reported its schema.
	levelWitnesses
	// levelRequestKeys means that the member gives the idempotency key of an HTTP request to each command without a key.
	// Release 16 refuses the retries of a request beside a member below this level.
	levelRequestKeys

	ownLevel = levelRequestKeys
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
		return levelRestores
	}
	return levelSchemas
}

// allAtLeast reports whether all schemas in the configuration c have at least the given level. It ignores the members
// that have reported no schema.
func (all *Catalog) allAtLeast(c *raft.Configuration, l level) bool {
	return !slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool { return all.find(s.Data).level() < l })
}

// NotesRestore reports whether to record the log index at which a backup is restored. typed.Event.History is derived
// from that index, so a replay must not record it under a stored configuration whose members did not.
func (all *Catalog) NotesRestore(c raft.Configuration) bool {
	return len(c.Schemas) > 0 && all.allAtLeast(&c, levelRestores)
}

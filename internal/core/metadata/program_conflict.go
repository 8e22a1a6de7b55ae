package metadata

import (
	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/raft"
)

// A member's program may conflict with the group's: it decodes the same commands, but would give them another effect.
// Such a member applies no entry, so its data stays fit for a rollback. It reports no schema, so it restricts nobody.
// It stops once it knows that the conflict is with the group's present program.
//
// Only the newest configuration counts. A member that is behind may meet a conflict that the group has resolved long
// ago. It then goes on storing entries, and applies them when a later configuration arrives.
//
// See docs/internals/decisions/0030-indexes-name-fields.md.

// programCheck caches the result of Settings.CheckProgram for one configuration entry.
type programCheck struct {
	configuration raft.LogID
	err           error
}

// ProgramConflict returns an error if this member's program must apply no entries.
func (s *State) ProgramConflict(log *raftlog.Log, o *Settings) error {
	if o.CheckProgram == nil {
		return nil
	}
	return s.checkProgram(log, o)
}

// checkProgram is separate so that the common case of [State.ProgramConflict] is inlined.
func (s *State) checkProgram(log *raftlog.Log, o *Settings) error {
	conf := log.Configuration()
	if len(conf.Schemas) == 0 {
		return nil
	}
	// The term of a compacted entry is unknown, but no other entry can replace that entry.
	term, _ := log.TermAt(conf.Index)
	if id := (raft.LogID{Term: term, Index: conf.Index}); id != s.program.configuration {
		s.program = programCheck{id, o.CheckProgram(conf)}
	}
	return s.program.err
}

package core

import "github.com/jraft-go/jraft/raft"

// A member's program may conflict with the group's: it decodes the same commands, but would give them another effect.
// Such a member applies no entry, so its data stays fit for a rollback. It reports no schema, so it restricts nobody.
// It stops once it knows that the conflict is with the group's present program.
//
// Only the newest configuration counts. A member that is behind may meet a conflict that the group has resolved long
// ago. It then goes on storing entries, and applies them when a later configuration arrives.
//
// See docs/internals/decisions/0030-indexes-name-fields.md.

// programCheck caches the result of Options.CheckProgram for one configuration entry.
type programCheck struct {
	configuration raft.LogID
	err           error
}

// programConflict returns an error if this member's program must apply no entries.
func (c *Core) programConflict() error {
	conf := c.configuration()
	if c.o.CheckProgram == nil || len(conf.Schemas) == 0 {
		return nil
	}
	// The term of a compacted entry is unknown, but no other entry can replace that entry.
	term, _ := c.log.TermAt(conf.Index)
	if id := (raft.LogID{Term: term, Index: conf.Index}); id != c.programCheck.configuration {
		c.programCheck = programCheck{id, c.o.CheckProgram(conf)}
	}
	return c.programCheck.err
}

// FinalConflict returns an error if this member must stop, because its program conflicts with the one that the group
// runs now.
func (c *Core) FinalConflict() error {
	if !c.wasCurrent || c.configuration().Index > c.log.Commit() {
		return nil
	}
	return c.programConflict()
}

package schema

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// A canary that has dropped a command or a field can't be told from a member that was rolled back, so the gate refuses
// the calls that need them. Unlike the refusal of a new command, that breaks calls which used to work.

// noteWithdrawn records that the program s can't apply the command c, if a program that the group has had for longer can.
func (g *Gate) noteWithdrawn(s *schema, c *wire.Envelope) {
	schemas := g.Group().schemas
	at := slices.IndexFunc(schemas, func(noted raft.Schema) bool { return noted.Data == s.data })
	applies := func(noted raft.Schema) bool {
		earlier := g.catalog.find(noted.Data)
		return earlier != nil && g.catalog.checkCommand(earlier, c) == nil
	}
	if at > 0 && slices.ContainsFunc(schemas[:at], applies) {
		g.withdrawn.Store(new(fmt.Sprintf("calls of %.255q are refused on all members, because the program of %v lacks that "+
			"command, or can't decode its argument; run the previous program there again, or stop making those calls",
			c.Name, schemas[at].Members)))
	}
}

// Withdrawn describes the last call that used to work, and that the gate has refused since the configuration last changed.
// It returns "" if there is no such call.
func (g *Gate) Withdrawn() string {
	if text := g.withdrawn.Load(); text != nil {
		return *text
	}
	return ""
}

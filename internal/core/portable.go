package core

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A portable group keeps its data in the format of another Raft library, which may take it back at
// any moment (contrib/hashicorp). Its members speak our protocol, but nothing may depend on what
// that library would drop or misread:
//
//   - Commands are plain ones: there are no sessions.
//   - Voters change one at a time. The other library reads a joint configuration as its new voters,
//     which is then a single-server change (thesis §4.1).
//   - Every directory keeps the same incarnation, also after a rollback.
//   - Whoever has won the votes of a term leads, as in the Raft paper: there is no list of peers
//     with which an operator could vouch for a leader.

var errPortable = fmt.Errorf("%w: this group keeps its data in the format of another "+
	"library, which has only plain commands; to give up the way back to it, found a group from a "+
	"backup with node.Import", raft.ErrNotAllowed)

func (c *Core) portable() bool { return c.configuration().Life == message.PortableLife }

// foundsPortable reports whether the log has only the first configuration of a portable group. That
// lists incarnations although there has been no leader.
func (c *Core) foundsPortable() bool { return c.portable() && c.tail.Last().Index == 1 }

// checkPortable returns why a portable group can't go from one configuration to another.
func (c *Core) checkPortable(from, to *raft.Configuration) error {
	if n := addedVoters(from, to) + addedVoters(to, from); n > 1 && c.portable() {
		return fmt.Errorf("%w: %d voters would change at once, but this group keeps its data in the "+
			"format of another library: add or remove one at a time", raft.ErrBadConfiguration, n)
	}
	return nil
}

func addedVoters(from, to *raft.Configuration) (n int) {
	for _, p := range to.Voters {
		if !from.IsVoter(p.ID) {
			n++
		}
	}
	return n
}

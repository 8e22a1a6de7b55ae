package core

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// A group may have members of another Raft library, with a transport that speaks their protocol
// (transport.Foreign). The protocol lacks messages and fields that members of this library use
// among themselves. What a member does without them, in such a group:
//
//   - A follower refuses commands, which nobody would forward.
//   - The log has neither sessions nor backups: state machines of the other library would take them
//     for commands. Its entries have no time.
//   - Whoever has won the votes of a term leads, as in the Raft paper: a member can't ask for a
//     newer configuration than its own (see identity_authority.go).
//   - A member that has no leader asks for no pre-vote before an election timeout has passed. A
//     foreign leader may grant one against itself.
//   - No member is added that the protocol can't describe, see transport.Foreign.
//   - A voter does not become a learner in one step: the others can't restart from such an entry.
//   - A member whose snapshot is damaged can't ask for another one, so it does not start.
//
// Everything else degrades by itself: the transport drops what the protocol can't express.

// errForeign is for entries that members of another library can't read.
var errForeign = fmt.Errorf("%w: in a group with members of another library the log has neither "+
	"sessions nor backups", raft.ErrNotAllowed)

// errForeignLost is for a member whose log begins after the newest undamaged snapshot.
func errForeignLost(usable, first raft.Index) error {
	return fmt.Errorf("%w: the newest snapshot is damaged or missing: the state is lost after entry "+
		"%d, and the log begins with entry %d; put the snapshot back from a copy of the directory, or "+
		"remove this member from the group, empty its directory, and add it again", raft.ErrCorrupt,
		usable, first)
}

// checkForeign returns why foreign members can't go from one configuration to another.
func (c *Core) checkForeign(from, to *raft.Configuration) error {
	for _, p := range to.Members() {
		if c.o.CheckPeer == nil {
			break
		}
		if err := c.o.CheckPeer(p); err != nil {
			return fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
		}
	}
	for _, p := range to.Learners {
		if c.o.Foreign && from.IsVoter(p.ID) {
			return fmt.Errorf("%w: members of another library can't restart after a voter has become a "+
				"learner in one step: remove %s, and then add it as a learner", raft.ErrBadConfiguration, p.ID)
		}
	}
	return c.checkPortable(from, to)
}

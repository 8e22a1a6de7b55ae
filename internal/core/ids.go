package core

import (
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
)

// addressID returns an id with characters that revision 0 refuses; empty: there is none.
func addressID(conf *raft.Configuration) raft.PeerID {
	for _, p := range conf.Members() {
		if strings.ContainsAny(string(p.ID), ":[]") {
			return p.ID
		}
	}
	return ""
}

// checkIDs refuses the first such id of a group while a member may be unable to decode it.
func (c *Core) checkIDs(from, to *raft.Configuration) error {
	id := addressID(to)
	if id == "" || addressID(from) != "" {
		return nil
	}
	for _, p := range from.Members() {
		if !c.understands(p.ID, envelope.Revision1) {
			return fmt.Errorf("%w: older releases refuse the id %q, and %s runs one or does not answer: "+
				"upgrade, start or remove that member first, or choose an id without ':', '[' and ']'",
				raft.ErrBadConfiguration, id, p.ID)
		}
	}
	return nil
}

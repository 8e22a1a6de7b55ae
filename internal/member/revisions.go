package member

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps the commands of a pipeline out of a group that has a member of release 16. Only that release needs it.

// revisions has the protocol revision of each peer's last message. A record does not expire, so that the loss of a member does
// not hold up a pipeline.
type revisions []peerRevision

type peerRevision struct {
	id          raft.PeerID
	understands envelope.Revision
}

func (r revisions) find(id raft.PeerID) int {
	return slices.IndexFunc(r, func(p peerRevision) bool { return p.id == id })
}

func (r *revisions) note(m *raft.Message, c *core.Core) {
	understands := m.Envelope.Understands
	if understands < envelope.Oldest {
		return // the message has come without its envelope
	}
	if i := r.find(m.From); i >= 0 {
		(*r)[i].understands = understands
		return
	}
	// The limit allows for a joint configuration, and for as many peers that are no members.
	if len(*r) == 4*raft.MaxMembers {
		conf := c.Status().Configuration
		*r = slices.DeleteFunc(*r, func(p peerRevision) bool { return !conf.IsVoter(p.id) && !conf.IsLearner(p.id) })
	}
	*r = append(*r, peerRevision{m.From, understands})
}

// checkPipelines answers [OpCheckPipelines] on the member self.
func (r revisions) checkPipelines(self raft.PeerID, s *core.Status) error {
	if s.Role != core.Leader {
		return raft.ErrNotLeader
	}
	var old, silent []string
	for _, p := range s.Configuration.Members() {
		switch i := r.find(p.ID); {
		case p.ID == self:
		case i < 0:
			silent = append(silent, string(p.ID))
		case r[i].understands < envelope.Pipelines:
			old = append(old, string(p.ID))
		}
	}
	switch {
	case len(old) > 0:
		return errNoPipelines("upgrade %s", strings.Join(old, ", "))
	case len(silent) > 0:
		return errNoPipelines("start or remove %s, from which the leader has not heard since its start", strings.Join(silent, ", "))
	}
	return nil
}

func errNoPipelines(advice string, names string) error {
	return fmt.Errorf("%w: the first Session.Submit of a group needs release 17 on every member: "+advice, raft.ErrVersion, names)
}

// PipelinesRefusal returns the error of a reply to [OpCheckPipelines]. A leader of release 16 refuses the request itself.
func PipelinesRefusal(err error, leader raft.PeerID) error {
	if err != nil && strings.HasSuffix(err.Error(), fmt.Sprint("unknown operation ", OpCheckPipelines)) {
		return errNoPipelines("upgrade the leader %s", string(leader))
	}
	return err
}

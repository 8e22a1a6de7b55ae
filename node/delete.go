package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// DeleteGroup deletes this member's group for good, with the logs and snapshots of all its
// replicas. It may be called on any voter in a [Host], and needs a leader. Data that a state
// machine keeps itself is yours to delete, in admin.Replicas.Deleted.
//
// It returns nil when this replica is gone, and too few voters are left for a majority. A replica that has missed the
// deletion deletes itself when it reaches one of the voters again. The name may be used again at once: the new group is
// empty, and never mixes with replicas of the old one. Only the members learn of the deletion. So a Host from which a
// replica has moved away still refuses to bootstrap a group of that name (see [Host.Remove]), until package placement
// has sent it the deletion record.
//
// After an error, see [raft.OutcomeOf]. Committed means that the deletion has begun, and that
// nothing can stop it. The call may be repeated, also after this member has ended, and never
// affects a later group of the same name. The error wraps [errors.ErrUnsupported] outside a Host,
// and [raft.ErrNotAllowed] on a learner.
func (n *Node) DeleteGroup(ctx context.Context) error {
	if n.host == nil {
		return n.wrap("delete group", raft.NotAppended, fmt.Errorf("%w: only the groups of "+
			"Hosts can be deleted; stop the members, and delete their directories", errors.ErrUnsupported))
	}
	return n.replica.DeleteGroup(ctx)
}

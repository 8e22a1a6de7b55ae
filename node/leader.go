package node

import (
	"context"

	"github.com/jraft-go/jraft/raft"
)

// WaitLeader waits until this member knows a leader, and returns it. It fails with ctx's error, or with
// [raft.ErrStopped] or [raft.ErrFailed] if the member has ended. A member that was removed waits until it is added
// again. For a moment the leader may be a witness, see [raft.Witness].
func (n *Node) WaitLeader(ctx context.Context) (raft.Peer, error) {
	return n.replica.WaitLeader(ctx)
}

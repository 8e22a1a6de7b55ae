package typed

import (
	"context"
	"maps"
	"time"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/worker"
)

// followerWindow keeps an [Alarm] that does a long job from outrunning the followers. A part of such a job is a tiny entry
// that takes long to apply, so no limit of the replication notices it. A slower follower, such as one with its state on disk,
// would fall further and further behind, until the reads and writes of its own callers time out.
//
// So the job runs in windows of time, and a window begins once the followers have applied the one before the last.
type followerWindow struct {
	// begun is when the current window began, and commit is the commit index at that time.
	begun  time.Time
	commit raft.Index
	// stalled holds the applied index of each follower that has not advanced during a whole wait. The job does not wait
	// for such a follower again until it advances.
	stalled map[raft.PeerID]raft.Index
}

const (
	// windowsPerTimeout is how many windows fit into an election timeout. By default a window has two heartbeats, so the
	// replies of followers that keep up arrive in time, and the job never waits.
	windowsPerTimeout = 5
	// maxWaitTimeouts limits one wait, in election timeouts. So no follower can take more than about 90% of a job's speed.
	maxWaitTimeouts = 2
)

// await blocks until the job may run its next part.
func (w *followerWindow) await(ctx context.Context, n *node.Node, electionTimeout time.Duration) {
	if time.Since(w.begun) < electionTimeout/windowsPerTimeout {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxWaitTimeouts*electionTimeout)
	defer cancel()
	atFirst := w.behind(n, electionTimeout)
	behind := atFirst
	for len(behind) > 0 && ctx.Err() == nil {
		// Followers report their applied index in replies to heartbeats, which a Host sends seldom. A read sends them at
		// once. If the read fails, so will the alarm's command, which reports the error.
		_, _ = n.Read(ctx, node.Mode(node.ReadIndex))
		worker.Sleep(ctx, worker.Settle)
		behind = w.behind(n, electionTimeout)
	}
	maps.DeleteFunc(behind, func(id raft.PeerID, applied raft.Index) bool { return applied != atFirst[id] })
	if w.stalled == nil {
		w.stalled = map[raft.PeerID]raft.Index{}
	}
	maps.Copy(w.stalled, behind)
	w.begun, w.commit = time.Now(), handle.Open(n).Status().Commit
}

// behind returns the applied index of each follower for which the job has to wait.
func (w *followerWindow) behind(n *node.Node, electionTimeout time.Duration) map[raft.PeerID]raft.Index {
	behind := map[raft.PeerID]raft.Index{}
	for _, p := range handle.Open(n).Status().Peers {
		reports := p.Applied != 0 && p.LastHeard < electionTimeout
		if reports && p.Applied < w.commit && p.Applied != w.stalled[p.ID] {
			behind[p.ID] = p.Applied
		}
	}
	return behind
}

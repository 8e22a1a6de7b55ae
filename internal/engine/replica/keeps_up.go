package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/engine/calls"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// A member keeps up if it has applied every write that its group had acknowledged a short time ago. [Replica.CheckKeepsUp] is
// the only place that decides this. Readiness probes, the header Raft-Behind, watches, feeds and a cluster's routing all ask it.

// MaxLag returns how far a member may be behind, and still keep up. That is long enough to outlast an election.
func (r *Replica) MaxLag() time.Duration { return health.Patience * r.ElectionTimeout() }

// CheckKeepsUp returns an error unless this member has applied every write that was acknowledged more than maxLag ago. It sends
// no message and does not wait, so it wakes no group. A witness applies entries by discarding them.
//
// The error wraps [raft.ErrNoLeader], unless the member has ended, was removed, or has diverged.
func (r *Replica) CheckKeepsUp(maxLag time.Duration) error {
	v := r.View()
	if err := r.Ended(); err != nil {
		return err
	}
	if v.Removed {
		return raft.ErrRemoved
	}
	if err := r.Latest.CheckSound(); err != nil && !r.opts.Witness {
		return err
	}
	now, applied := r.Now(), r.applied.Load()
	currentAt, committed := r.staleness.CurrentAt(applied, now-r.stalledFor())
	switch {
	case v.LacksState:
		return lagError("this member lacks its state, and waits for a snapshot")
	case currentAt != 0 && now-currentAt <= maxLag:
		return nil
	case applied < committed && v.Leader.ID != "":
		return lagError(fmt.Sprintf("this member could not catch up with its group for %v, and has applied %d of %d entries",
			maxLag, applied, committed))
	}
	return lagError(fmt.Sprintf("no leader has confirmed within the last %v that this member is up to date", maxLag))
}

// lagError says why a running member does not keep up. It wraps [raft.ErrNoLeader], so that callers try another member.
type lagError string

func (e lagError) Error() string { return string(e) }
func (lagError) Unwrap() error   { return raft.ErrNoLeader }

// AwaitKeepsUp is like [Replica.CheckKeepsUp], but a member that fails the check gets the time patience to ask its leader, and to
// catch up. Asking is needed if the leader's heartbeats are rare, or lack the commit index because they come from another library.
func (r *Replica) AwaitKeepsUp(ctx context.Context, maxLag, patience time.Duration) error {
	if err := r.CheckKeepsUp(maxLag); !errors.Is(err, raft.ErrNoLeader) {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := r.Reader.Read(limited, calls.ReadOptions{MaxStale: maxLag}); err == nil {
		return nil
	}
	return r.CheckKeepsUp(maxLag)
}

// KeepsUp reports whether the Host makes progress, and at least half of its members keep up. If it required all members, one
// broken group would make a load balancer drop every process. A member that was removed from its group is not counted.
func (h *Host) KeepsUp() bool {
	all, keeping := 0, 0
	for _, r := range h.Every() {
		if r != nil && r.Running() && r.View().Removed {
			continue
		}
		all++
		if r != nil && r.CheckKeepsUp(r.MaxLag()) == nil {
			keeping++
		}
	}
	return h.Runs() && !h.liveness.table.Self().Stalled && 2*keeping >= all
}

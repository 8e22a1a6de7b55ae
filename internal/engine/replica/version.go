package replica

import (
	"context"
	"time"
)

// catchUpOnVersion is for a command that was refused for its version. That is only final if this
// member was up to date, so it reports whether another attempt is worth making.
func (r *Replica) catchUpOnVersion(ctx context.Context, needs uint32) bool {
	if _, err := r.Read(ctx, ReadOptions{}); err != nil {
		return false
	}
	r.awaitFirstVersion(ctx, needs)
	return true
}

// awaitFirstVersion gives a new group the few heartbeats that its members need to describe
// themselves. Members without a version never do, so the time is granted once.
func (r *Replica) awaitFirstVersion(ctx context.Context, needs uint32) {
	r.firstVersionBy.CompareAndSwap(0, int64(r.now()+2*r.ElectionTimeout()))
	ctx, cancel := context.WithTimeout(ctx, time.Duration(r.firstVersionBy.Load())-r.now())
	defer cancel()
	for needs <= r.opts.Version && ctx.Err() == nil {
		if conf := r.View().Configuration; conf.Version != 0 {
			_ = r.WaitApplied(ctx, conf.Index) // the next attempt reports what is in the way
			return
		}
		select {
		case <-time.After(r.heartbeatInterval()):
		case <-ctx.Done():
		}
	}
}

// awaitSchemas is for a command that a member can't apply. That member may just have been upgraded,
// and be about to say so. It reports whether to try again, which is so for one election timeout. It
// sets until at the first call.
func (r *Replica) awaitSchemas(ctx context.Context, until *time.Duration) bool {
	if *until == 0 {
		*until = r.now() + r.ElectionTimeout()
	}
	pause := r.heartbeatInterval()
	// The caller should get the reason, and not a timeout with an unknown outcome.
	if end, ok := ctx.Deadline(); r.now() >= *until || ok && time.Until(end) < 3*pause {
		return false
	}
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
	case <-r.life.Done():
	}
	return false
}

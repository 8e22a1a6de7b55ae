package replica

import (
	"context"
	"time"
)

// catchUpOnVersion brings this member up to date after a command was rejected with ErrVersion, because the rejection
// may be based on an outdated group version. It reports whether to retry the command.
func (r *Replica) catchUpOnVersion(ctx context.Context, needs uint32) bool {
	if _, err := r.Read(ctx, ReadOptions{}); err != nil {
		return false
	}
	r.awaitFirstVersion(ctx, needs)
	return true
}

// awaitFirstVersion waits for a new group to get its first version, which takes a few heartbeats while the members
// report their own versions. A member without a version never reports, so the wait may be in vain. All calls therefore
// share a single deadline.
func (r *Replica) awaitFirstVersion(ctx context.Context, needs uint32) {
	r.firstVersionBy.CompareAndSwap(0, int64(r.now()+2*r.ElectionTimeout()))
	ctx, cancel := context.WithTimeout(ctx, time.Duration(r.firstVersionBy.Load())-r.now())
	defer cancel()
	for needs <= r.opts.Version && ctx.Err() == nil {
		if conf := r.View().Configuration; conf.Version != 0 {
			_ = r.WaitApplied(ctx, conf.Index) // if this fails, the next attempt reports the cause
			return
		}
		select {
		case <-time.After(r.heartbeatInterval()):
		case <-ctx.Done():
		}
	}
}

// awaitSchemas pauses after a command was rejected because some member can't apply it. That member may just have been
// upgraded, and be about to announce its new schema. awaitSchemas reports whether to retry the command. Retries end one
// election timeout after the first call, which stores that deadline in until.
func (r *Replica) awaitSchemas(ctx context.Context, until *time.Duration) bool {
	if *until == 0 {
		*until = r.now() + r.ElectionTimeout()
	}
	pause := r.heartbeatInterval()
	// Give up before ctx's deadline, so that the caller gets the real reason instead of a timeout with an unknown
	// outcome.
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

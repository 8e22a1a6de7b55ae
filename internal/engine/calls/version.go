package calls

import (
	"context"
	"errors"
	"time"
)

// fallbackHeartbeats is how many heartbeat intervals a group needs to record its version after its last member was upgraded.
const fallbackHeartbeats = 3

// catchUpOnVersion handles a command that was rejected because it needs a newer application version than the group has.
// This member may just not have seen the upgrade yet, so it catches up with the leader. It reports whether to retry the
// command.
func (p *Proposer) catchUpOnVersion(ctx context.Context, cmd []byte, needs uint32) bool {
	if _, err := p.reader.Read(ctx, ReadOptions{}); err != nil {
		return false
	}
	isFirst := p.latest.Load().Configuration.Version == 0
	p.awaitFirstVersion(ctx, needs, isFirst && p.opts.Typed != nil && p.opts.Typed.CanFallBack(cmd))
	return true
}

// AwaitVersionOfNewGroup lets a new group record its first application version, without which it refuses a backup that has
// one. It returns an error only if ctx has ended, and leaves other failures to the caller's next step.
func (p *Proposer) AwaitVersionOfNewGroup(ctx context.Context) error {
	if p.opts.Version == 0 || p.latest.Load().Configuration.Version != 0 {
		return nil
	}
	_, err := p.reader.Read(ctx, ReadOptions{AllowsDiverged: true})
	if err == nil {
		p.awaitFirstVersion(ctx, p.opts.Version, false)
	} else if ctx.Err() != nil {
		return errors.Unwrap(err)
	}
	return nil
}

// awaitFirstVersion waits for a new group to agree on its first application version. The group never agrees if a member
// has no version configured. To avoid delaying every command in that case, all calls share one deadline.
//
// A group in its first upgrade has no version either, but its members report different schemas. A command that can fall back
// to an older command waits only briefly in such a group, in case the last member has just been upgraded. Other commands wait
// for the whole time, because all members may just have been restarted.
func (p *Proposer) awaitFirstVersion(ctx context.Context, needs uint32, canFallBack bool) {
	patience, pause := 2*p.env.ElectionTimeout(), p.env.HeartbeatInterval()
	p.firstVersionBy.CompareAndSwap(0, int64(p.env.Now()+patience))
	fallBackAt := time.Duration(p.firstVersionBy.Load()) - patience + fallbackHeartbeats*pause
	// A caller with a short deadline needs its time for the older command.
	if end, ok := ctx.Deadline(); ok && time.Until(end) < 2*fallbackHeartbeats*pause {
		fallBackAt = 0
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(p.firstVersionBy.Load())-p.env.Now())
	defer cancel()
	for needs <= p.opts.Version && ctx.Err() == nil {
		conf := p.latest.Load().Configuration
		if conf.Version != 0 {
			// Ignore the error. The caller retries the command, which then reports any problem.
			_ = p.reader.WaitApplied(ctx, conf.Index)
			return
		}
		if canFallBack && len(conf.Schemas) > 1 && p.env.Now() >= fallBackAt {
			return
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// awaitSchemas pauses before retrying a command that some member does not support, because that member may be about to
// announce a newer binary. It reports whether to retry. The first call stores the deadline for retries in *until.
func (p *Proposer) awaitSchemas(ctx context.Context, until *time.Duration) bool {
	if *until == 0 {
		*until = p.env.Now() + p.env.ElectionTimeout()
	}
	pause := p.env.HeartbeatInterval()
	// Stop retrying shortly before ctx's deadline. The caller then learns why the command was rejected, instead of
	// getting a timeout with an unknown outcome.
	if end, ok := ctx.Deadline(); p.env.Now() >= *until || (ok && time.Until(end) < 3*pause) {
		return false
	}
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
	case <-p.env.Life().Done():
	}
	return false
}

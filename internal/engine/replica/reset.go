package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// ResetPeers forces the group's configuration to the voters of next. See node.Node.ResetPeers.
func (r *Replica) ResetPeers(ctx context.Context, next raft.Configuration, dryRun bool) error {
	s, err := r.viewAfterTurn(ctx)
	if err != nil {
		return r.Wrap("reset peers", raft.NotAppended, err)
	}
	next.Origin = s.Configuration.Origin
	log := r.log.With("from", s.Configuration.String(), "to", next.String(), "last", s.Last.String())
	if dryRun {
		log.Info("raft: ResetPeers would succeed; nothing was changed")
		return nil
	}
	record := datadir.AuditRecord{
		What: "reset peers", Term: s.Term, Last: s.Last, Before: s.Configuration, After: next,
	}
	outcome := raft.NotAppended
	err = r.dataDir().Audit(record, func() (err error) {
		outcome, err = r.resetNow(ctx, next.Voters)
		return err
	})
	if err != nil {
		return r.Wrap("reset peers", outcome, err)
	}
	log.Warn("raft: ResetPeers has replaced the members of the group")
	return nil
}

// resetNow performs the forced recovery, and returns when the new configuration is durable.
func (r *Replica) resetNow(ctx context.Context, voters []raft.Peer) (raft.Outcome, error) {
	type answer struct {
		outcome raft.Outcome
		err     error
	}
	done := make(chan answer, 1)
	reset := member.Reset{Voters: voters, Done: func(o raft.Outcome, err error) {
		// If err is nil, this callback runs in a turn. Publish the status, so that it is not older than the result that
		// the caller gets.
		if err == nil {
			r.loop.publishDuringTurn()
		}
		done <- answer{o, err}
	}}
	if err := r.inbox.accept(func(w *work) { w.Resets = append(w.Resets, reset) }); err != nil {
		return raft.NotAppended, err
	}
	select {
	case a := <-done:
		return a.outcome, a.err
	case <-ctx.Done():
		return raft.Unknown, ctx.Err()
	}
}

// viewAfterTurn schedules a turn of the member, and returns a view from that turn or a later one.
func (r *Replica) viewAfterTurn(ctx context.Context) (*View, error) {
	published := make(chan struct{})
	err := r.inbox.accept(func(w *work) { w.viewers = append(w.viewers, published) })
	if err == nil {
		err = r.receive(ctx, published)
	}
	return r.View(), err
}

// answerViewers publishes the status for the waiting callers of viewAfterTurn, and wakes them.
func (l *loop) answerViewers(now time.Duration) {
	if len(l.work.viewers) == 0 {
		return
	}
	l.publish(now)
	for _, published := range l.work.viewers {
		close(published)
	}
	l.work.viewers = nil
}

// CheckNoLeader returns nil once no leader has been known for two election timeouts. It fails if a leader is still
// known after three election timeouts. It waits that long because a leader that died just before the call is still
// known for a while.
func (r *Replica) CheckNoLeader(ctx context.Context) error {
	t := r.ElectionTimeout()
	leader, err := r.awaitNoLeader(ctx, 3*t, 2*t)
	if err == nil && leader.ID != "" {
		err = fmt.Errorf("%w: the leader is %s", raft.ErrQuorumAvailable, leader.ID)
	}
	return err
}

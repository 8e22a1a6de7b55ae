package view

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// WaitLeader implements node.Node.WaitLeader.
func (l *Latest) WaitLeader(ctx context.Context) (raft.Peer, error) {
	p, err := l.awaitLeader(ctx, false)
	if err != nil {
		return raft.Peer{}, l.env.Wrap("wait", raft.NotAppended, err)
	}
	return p, nil
}

// AwaitRetry waits until a call that failed for lack of a leader can be retried. If this member was removed, it returns
// immediately, and the next attempt fails with [raft.ErrRemoved].
func (l *Latest) AwaitRetry(ctx context.Context) error {
	_, err := l.awaitLeader(ctx, true)
	return err
}

// awaitLeader waits until a leader is known. If orRemoved, it also returns once this member was
// removed.
func (l *Latest) awaitLeader(ctx context.Context, orRemoved bool) (raft.Peer, error) {
	for {
		if err := l.env.Ended(); err != nil {
			return raft.Peer{}, err
		}
		p, changed := l.env.Leader.Watch()
		if p.ID != "" || (orRemoved && l.Load().Removed) {
			return p, nil
		}
		select {
		case <-changed:
		case <-l.env.Ending():
		case <-ctx.Done():
			return raft.Peer{}, l.Explain(ctx.Err())
		}
	}
}

// AwaitOtherLeader waits until the known leader differs from the given peer, but no longer than d.
func (l *Latest) AwaitOtherLeader(ctx context.Context, old raft.Peer, d time.Duration) error {
	p, changed := l.env.Leader.Watch()
	if p != old {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-l.env.Ending():
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// AwaitNoLeader returns a zero peer once no leader has been known for the duration "quiet". If there is still a leader
// after the duration "patience", it returns that leader.
func (l *Latest) AwaitNoLeader(ctx context.Context, patience, quiet time.Duration) (raft.Peer,
	error) {
	end := time.Now().Add(patience)
	for {
		p, changed := l.env.Leader.Watch()
		wait := quiet
		if p.ID != "" {
			wait = max(time.Until(end), 0)
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
			return p, nil
		case <-changed:
			timer.Stop()
		case <-l.env.Ending():
			timer.Stop()
			return raft.Peer{}, l.env.Ended()
		case <-ctx.Done():
			timer.Stop()
			return raft.Peer{}, ctx.Err()
		}
	}
}

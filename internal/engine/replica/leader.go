package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// knownLeader holds the leader that this member knows, and lets callers wait for a change. A zero peer means that no
// leader is known.
type knownLeader struct {
	// peer is the current leader. It is never nil, but points to a zero Peer while no leader is known.
	peer atomic.Pointer[raft.Peer]

	mu sync.Mutex
	// changed is closed and replaced to wake all waiting callers, usually because the leader has changed.
	changed chan struct{}
}

// start initializes l. Call it before any other method.
func (l *knownLeader) start() {
	l.peer.Store(&raft.Peer{})
	l.changed = make(chan struct{})
}

func (l *knownLeader) set(p raft.Peer) {
	if l.load() == p {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peer.Store(&p)
	l.wakeLocked()
}

// wake makes all waiting callers recheck their condition.
func (l *knownLeader) wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeLocked()
}

// wakeLocked wakes all callers that wait for a change of leader. The caller must hold l.mu.
func (l *knownLeader) wakeLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *knownLeader) load() raft.Peer { return *l.peer.Load() }

// watch returns the leader, and a channel that is closed when the leader changes or wake is called.
func (l *knownLeader) watch() (raft.Peer, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.load(), l.changed
}

// WaitLeader implements node.Node.WaitLeader.
func (r *Replica) WaitLeader(ctx context.Context) (raft.Peer, error) {
	p, err := r.awaitLeader(ctx, false)
	if err != nil {
		return raft.Peer{}, r.Wrap("wait", raft.NotAppended, err)
	}
	return p, nil
}

// awaitRetry waits until a call that failed for lack of a leader can be retried. If this member was removed, it returns
// immediately, and the next attempt fails with [raft.ErrRemoved].
func (r *Replica) awaitRetry(ctx context.Context) error {
	_, err := r.awaitLeader(ctx, true)
	return err
}

// awaitLeader waits until a leader is known. If orRemoved, it also returns once this member was
// removed.
func (r *Replica) awaitLeader(ctx context.Context, orRemoved bool) (raft.Peer, error) {
	for {
		if err := r.ended(); err != nil {
			return raft.Peer{}, err
		}
		p, changed := r.leader.watch()
		if p.ID != "" || (orRemoved && r.view.Load().Removed) {
			return p, nil
		}
		select {
		case <-changed:
		case <-r.ending:
		case <-ctx.Done():
			return raft.Peer{}, r.explain(ctx.Err())
		}
	}
}

// awaitOtherLeader waits until the known leader differs from the given peer, but no longer than d.
func (r *Replica) awaitOtherLeader(ctx context.Context, old raft.Peer, d time.Duration) error {
	p, changed := r.leader.watch()
	if p != old {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-r.ending:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// awaitNoLeader returns a zero peer once no leader has been known for the duration "quiet". If there is still a leader
// after the duration "patience", it returns that leader.
func (r *Replica) awaitNoLeader(ctx context.Context, patience, quiet time.Duration) (raft.Peer,
	error) {
	end := time.Now().Add(patience)
	for {
		p, changed := r.leader.watch()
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
		case <-r.ending:
			timer.Stop()
			return raft.Peer{}, r.ended()
		case <-ctx.Done():
			timer.Stop()
			return raft.Peer{}, ctx.Err()
		}
	}
}

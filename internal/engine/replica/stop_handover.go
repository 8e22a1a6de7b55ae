package replica

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file prepares a graceful stop. The leader transfers its leadership, and then answers the commands that followers have
// forwarded to it. Without an answer, a follower can't tell whether those commands are in the log, and its import gets a hole.

// maxStopTransfers allows for a leadership that returns during the stop, for instance by a cluster's balancing. It is small, because
// two members that both stop would pass the leadership back and forth.
const maxStopTransfers = 2

// handOver returns when the member can end without failing the calls of other members. That takes at most one election timeout,
// after the wait for a skip. All replicas that stop together must pass the same trips.
func (r *Replica) handOver(ctx context.Context, trips *roundTrips) {
	r.awaitSkip(ctx)
	if r.Ended() != nil || ctx.Err() != nil {
		return
	}
	stopBy, isLimited := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, r.ElectionTimeout())
	defer cancel()
	lately := r.lately()
	for range maxStopTransfers {
		r.transferLeadership(ctx)
		// A member that still leads would never stop getting commands.
		if r.View().Role == core.Leader {
			return
		}
		limit := r.ElectionTimeout()
		if isLimited {
			// A silent member must not make Stop fail, so leave half of the caller's time for the rest of the stop.
			limit = time.Until(stopBy) / 2
		}
		if leadsAgain := r.answerForwarders(ctx, limit, lately, trips); !leadsAgain {
			return
		}
	}
}

// needsHandOver reports whether the member leads, or has led so recently that commands may be on their way to it.
func (r *Replica) needsHandOver() bool {
	return r.View().Role == core.Leader || len(r.forwarders.after(r.lately())) > 0
}

// lately returns the time from which a follower that has forwarded commands is expected to forward more.
func (r *Replica) lately() time.Duration { return r.Now() - r.ElectionTimeout() }

// transferLeadership does nothing unless this member leads, and the group has another voter.
func (r *Replica) transferLeadership(ctx context.Context) {
	v := r.View()
	hasOthers := slices.ContainsFunc(v.Configuration.Voters, func(p raft.Peer) bool { return p.ID != r.ID })
	if v.Role != core.Leader || !hasOthers {
		return
	}
	r.Proposer.NoteStopping()
	if err := r.Requests.HandOver(ctx); err != nil {
		r.Logger.Info("raft: stopping before another voter is known to lead; the others elect one if there "+
			"is none", "error", err)
	}
}

// answerForwarders keeps a former leader running until each member that has forwarded commands after the given time has been
// silent for a round trip. In that time the member has heard of the successor, and has received this member's last answer.
// The wait ends early at the limit, or if this member leads again.
func (r *Replica) answerForwarders(ctx context.Context, limit, since time.Duration, trips *roundTrips) (leadsAgain bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	pings, endPings := context.WithCancel(ctx)
	defer endPings()
	r.Go(func() {
		r.awaitLeadership(pings)
		endPings()
	})
	for pings.Err() == nil {
		ids := r.forwarders.after(since)
		if len(ids) == 0 {
			break
		}
		since = r.Now()
		var running sync.WaitGroup
		for _, id := range ids {
			running.Go(func() { trips.await(pings, id, since, r.Now, func() bool { return r.ping(pings, id) }) })
		}
		running.Wait()
		// Let the event loop answer the commands that are still in the inbox.
		if _, err := r.Requests.ViewAfterTurn(ctx); err != nil {
			return false
		}
	}
	return r.View().Role == core.Leader
}

// awaitLeadership returns when this member leads, or when ctx ends.
func (r *Replica) awaitLeadership(ctx context.Context) {
	for ctx.Err() == nil {
		leader, changed := r.Leader.Watch()
		if leader.ID == r.ID {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// ping waits for a round trip to a member, or until the transport gives up on that member. It returns false if it was interrupted.
func (r *Replica) ping(ctx context.Context, id raft.PeerID) bool {
	v := r.View()
	listed, isMember := v.Configuration.Peer(id)
	p, ok := v.Dialable(listed)
	if !isMember || !ok {
		return false
	}
	// Any reply will do. No caller has waited for so long, so the request costs its receiver nothing.
	r.Requests.AskEach(ctx, []raft.Peer{p}, &member.AdminRequest{Op: member.OpFindCaller, Patience: math.MaxInt64})
	return ctx.Err() == nil && r.Running()
}

// roundTrips lets the groups of a stopping Host share their pings, because a transport allows only a few concurrent calls to one
// process. The zero value is ready to use.
type roundTrips struct {
	mu    sync.Mutex
	peers map[raft.PeerID]*peerTrips
}

// peerTrips tracks the pings to one process.
type peerTrips struct {
	// pinging has an element while a ping is under way. It guards begunAt.
	pinging chan struct{}
	// begunAt is when the last completed ping began, or 0.
	begunAt time.Duration
}

// await waits for a round trip to the given process that began no earlier than since. Callers share round trips: await
// calls ping only if no other caller has completed such a round trip. It also returns if ping fails, or if ctx ends.
func (t *roundTrips) await(ctx context.Context, id raft.PeerID, since time.Duration, now func() time.Duration, ping func() bool) {
	p := t.to(id)
	select {
	case p.pinging <- struct{}{}:
		defer func() { <-p.pinging }()
	case <-ctx.Done():
		return
	}
	begunAt := now()
	if p.begunAt < since && ping() {
		p.begunAt = begunAt
	}
}

func (t *roundTrips) to(id raft.PeerID) *peerTrips {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.peers == nil {
		t.peers = map[raft.PeerID]*peerTrips{}
	}
	if t.peers[id] == nil {
		t.peers[id] = &peerTrips{pinging: make(chan struct{}, 1)}
	}
	return t.peers[id]
}

// forwarders records when each member has last forwarded commands to this one. Only the event loop changes it.
type forwarders struct {
	mu   sync.Mutex
	list []forwarder
}

type forwarder struct {
	id raft.PeerID
	at time.Duration
}

// note ignores a sender that is not in the configuration, which bounds the list.
func (f *forwarders) note(now time.Duration, id raft.PeerID, conf *raft.Configuration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.IndexFunc(f.list, func(known forwarder) bool { return known.id == id }); i >= 0 {
		f.list[i].at = now
		return
	}
	f.list = slices.DeleteFunc(append(f.list, forwarder{id, now}), func(known forwarder) bool {
		_, isMember := conf.Peer(known.id)
		return !isMember
	})
}

// after returns the members that have forwarded commands after the given time.
func (f *forwarders) after(since time.Duration) (ids []raft.PeerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, known := range f.list {
		if known.at > since {
			ids = append(ids, known.id)
		}
	}
	return ids
}

// noteForwarders looks for forwarded commands, and for questions about them, in the input of a turn.
func (l *loop) noteForwarders(now time.Duration) {
	for i := range l.work.Messages {
		m := &l.work.Messages[i]
		// A Propose without a number only tests the connection.
		if b, ok := m.Body.(*message.Propose); ok && b.Seq != 0 {
			l.replica.forwarders.note(now, m.From, &l.replica.View().Configuration)
		}
	}
}

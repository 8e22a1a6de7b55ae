//go:build go1.27

package raft

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
)

// Programs may add a voter before it is running. Giving a vote to a server that is down would reduce the group's
// fault tolerance, or cost it its quorum. So such a server is added as [Staging], which has no vote, and the leader
// promotes it once it has caught up.

// stagingPriority is the value of Peer.Priority that marks a learner as [Staging], which means that the leader promotes
// it once it has caught up.
const stagingPriority = math.MaxInt32

// joinStallTimeout is the minimum time that AddVoter waits for a new server that makes no progress catching up.
// AddVoter then adds the server without a vote, as [Staging].
const joinStallTimeout = time.Second

// probeTimeout bounds a single attempt to contact a server, in a call that otherwise does not wait for that server.
const probeTimeout = 100 * time.Millisecond

var errStalled = errors.New("the new voter does not catch up")

func isStaging(c *jraft.Configuration, id jraft.PeerID) bool {
	p, _ := c.Peer(id)
	return p.Priority == stagingPriority
}

// joinProgress is the most that a new server at an address has received, of the log and of a snapshot.
type joinProgress struct {
	addr          string
	match         jraft.Index
	snapshotBytes int64
	// isSilent is true if the leader had not heard from the server lately when AddVoter gave up.
	isSilent bool
}

// advance records the leader's view of the server, and reports whether the server has received more.
func (j *joinProgress) advance(p node.PeerStatus) bool {
	if p.Match <= j.match && p.InstallingBytes <= j.snapshotBytes {
		return false
	}
	j.match, j.snapshotBytes = p.Match, p.InstallingBytes
	return true
}

// isStillStalled reports whether an earlier AddVoter has given up on p, and p has made no progress since.
func (c *changer) isStillStalled(p jraft.Peer) bool {
	last, ok := c.raft.stalled[p.ID]
	if !ok || last.addr != p.Addr || !isStaging(&c.members, p.ID) {
		return false
	}
	// A server that has only just started has had no chance to make progress.
	if last.isSilent && c.raft.isReachable(c.ctx, p) {
		return false
	}
	return !slices.ContainsFunc(c.raft.Node().Status().Peers, func(s node.PeerStatus) bool {
		return s.ID == p.ID && last.advance(s)
	})
}

// isReachable makes one brief attempt to contact a server. It does not use the member's own connection, which pauses
// between its attempts to reconnect.
func (r *Raft) isReachable(ctx context.Context, p jraft.Peer) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if r.network != nil {
		conn, err := r.network.dial(ctx, p.Addr)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	}
	call := async(func() error {
		_, err := r.tunnel.carry(route{id: p.ID, addr: p.Addr}, tunnelMessages, nil)
		return err
	})
	select {
	case <-call.done:
		return call.err == nil
	case <-ctx.Done():
		return false
	}
}

// noteStalled records a server's progress, and forgets the servers that are no longer Staging.
func (c *changer) noteStalled(id jraft.PeerID, last joinProgress) {
	r := c.raft
	if r.stalled == nil {
		r.stalled = map[jraft.PeerID]joinProgress{}
	}
	maps.DeleteFunc(r.stalled, func(other jraft.PeerID, _ joinProgress) bool { return !isStaging(&c.members, other) })
	r.stalled[id] = last
}

// addVoter makes p a voter once it has caught up. If p makes no progress, it is marked as Staging, to be promoted
// later.
func (c *changer) addVoter(p jraft.Peer) error {
	vote := []node.Change{node.Add(p)}
	wish := node.AddLearner(jraft.Peer{ID: p.ID, Addr: p.Addr, Priority: stagingPriority})
	if c.members.IsLearner(p.ID) {
		if err := c.make(node.SetAddr(p.ID, p.Addr)); err != nil {
			return err
		}
		if c.isStillStalled(p) {
			return nil
		}
		vote, wish = promotion(&c.members, p.ID), node.SetPriority(p.ID, stagingPriority)
	}
	if err := c.screen(p); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(c.ctx)
	progress := joinProgress{addr: p.Addr}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if c.raft.awaitStall(ctx, p.ID, &progress) {
			cancel(errStalled)
		}
	})
	var answer joinAnswer
	watcher.Go(func() { answer = c.raft.checkJoin(ctx, p) })
	err := c.makeUntil(ctx, vote...)
	cancel(nil)
	watcher.Wait()
	hasStalled := err != nil && c.ctx.Err() == nil && jraft.OutcomeOf(err) == jraft.NotAppended &&
		(context.Cause(ctx) == errStalled || errors.Is(err, jraft.ErrCatchUp))
	if !hasStalled {
		return err
	}
	// The answer may have come too late for screen. Also, a server in a later term that could answer heartbeats would have
	// raised this member's term by now.
	if c.raft.isForeign(answer) || answer.term > c.raft.Node().Status().Term {
		return answer.refusal(p.ID)
	}
	c.noteStalled(p.ID, progress)
	return c.make(wish)
}

// awaitStall watches a server that AddVoter is catching up. It returns true once the server stops making progress, or
// false if ctx ends first. A server stalls if it is down, or if its FSM.Restore blocks until AddVoter has returned.
func (r *Raft) awaitStall(ctx context.Context, id jraft.PeerID, progress *joinProgress) bool {
	for tick, advanced := time.Tick(joinStallTimeout/10), time.Now(); ; {
		select {
		case <-tick:
		case <-ctx.Done():
			return false
		}
		s := r.Node().Status()
		i := slices.IndexFunc(s.Peers, func(p node.PeerStatus) bool { return p.ID == id })
		if i < 0 || s.Configuration.IsVoter(id) {
			continue
		}
		p, timeout := s.Peers[i], r.heartbeatTimeout()
		if progress.advance(p) {
			advanced = time.Now()
		}
		progress.isSilent = p.LastHeard > timeout/5
		isRestoring := p.State == node.StateSnapshot && p.InstallingBytes >= p.Installing.Bytes
		switch idle := time.Since(advanced); {
		case idle > max(joinStallTimeout, 3*timeout/10):
			return true
		// A server that restores only after its join was answered gives up after some timeouts of its own.
		case isRestoring && idle > 5*timeout:
			r.promotionDue.Store(new(time.Now().Add(joinStallTimeout)))
			return true
		}
	}
}

// awaitPromotion waits for the promotion of a server that AddVoter has just left in FSM.Restore, for up to
// joinStallTimeout. That server may merely be slow, and the group may need its vote once a voter is removed or stopped, or
// hands over its leadership. A program that looks at the configuration also expects a voter by then.
//
// The wait must not block the FSM for so long that the leader is replaced. So the FSM's own calls don't wait, and other calls
// give up on a blocked FSM as [Raft.awaitFSM] does, because the caller may hold a lock that the FSM needs.
func (r *Raft) awaitPromotion() {
	for due := r.promotionDue.Load(); due != nil && time.Now().Before(*due); pause(r.life) {
		if isCalledByFSM() || r.machine.calls.age() >= 3*r.heartbeatTimeout() {
			return
		}
		s, err := r.leading()
		isWaiting := func(p jraft.Peer) bool { return isStaging(&s.Configuration, p.ID) }
		if err != nil || (s.PendingChange == nil && !slices.ContainsFunc(s.Configuration.Learners, isWaiting)) {
			return
		}
	}
}

func promotion(c *jraft.Configuration, id jraft.PeerID) []node.Change {
	if isStaging(c, id) {
		return []node.Change{node.Promote(id), node.SetPriority(id, 0)}
	}
	return []node.Change{node.Promote(id)}
}

// promoteStaging promotes a server that is [Staging] and has caught up, if this member leads.
func (r *Raft) promoteStaging() {
	s := r.Node().Status()
	for _, p := range s.Peers {
		if !isStaging(&s.Configuration, p.ID) || p.Match < s.Configuration.Index ||
			p.LastHeard > 3*r.heartbeatTimeout()/10 {
			continue
		}
		r.changing <- struct{}{}
		// Ignore a failed promotion, because this function runs periodically and will try again.
		_, _ = r.changeNow(s.Configuration.Index, func(c *changer) error {
			// The server may have been down when it was added.
			server, _ := c.members.Peer(p.ID)
			if err := c.screen(server); err != nil {
				return err
			}
			return c.make(promotion(&c.members, p.ID)...)
		})
		<-r.changing
		return
	}
}

func (r *Raft) runStaging() {
	for tick := time.Tick(100 * time.Millisecond); ; {
		select {
		case <-tick:
			r.promoteStaging()
		case <-r.life.Done():
			return
		}
	}
}

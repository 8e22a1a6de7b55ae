package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/net/rpc"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A call goes to one replica at a time. The replica serves it or refuses it, and never passes it
// on. So only the caller's process decides about another attempt, and it knows all outcomes.

const (
	// readTimeouts is for how many election timeouts a replica may first wait to be fresh enough for a
	// query. It doubles each time that it was too short.
	readTimeouts = 2
	// roundsPerTimeout is how often a call asks all replicas in an election timeout, once it has
	// slowed down.
	roundsPerTimeout = 20
)

// router is what a process needs for the calls of [Group].
type router struct {
	host   bridge.Inside[*node.Node, node.ApplyOption, node.ReadOption]
	sample fsm.StateMachine // tells package typed which application the groups have

	mu      sync.RWMutex
	leaders map[raft.GroupID]raft.PeerID // who has served the last call
}

func (c *Cluster) startRouter() error {
	r := &c.router
	r.host = bridge.InsideOf[*node.Node, node.ApplyOption, node.ReadOption](c.host)
	r.sample, r.leaders = c.newMachine(), map[raft.GroupID]raft.PeerID{}
	c.rpc.Handle(groupService, rpc.Service{Allow: c.allowProcess, Serve: c.serveRemote})
	c.rpc.Handle(watchService, rpc.Service{
		Allow: c.allowProcess, Serve: c.serveRemote, MaxRequests: maxWatches,
	})
	c.dir.watch(r.forgetChanged)
	return nil
}

func (r *router) forgetChanged(ch directory.Changes) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// The limit is for groups whose last call has ended after their deletion.
	if ch.All || len(r.leaders) > 2*directory.MaxGroups {
		clear(r.leaders)
	}
	for _, id := range ch.Groups {
		delete(r.leaders, id)
	}
}

func (r *router) leader(id raft.GroupID) raft.PeerID {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.leaders[id]
}

func (r *router) remember(id raft.GroupID, leader raft.PeerID) {
	if r.leader(id) != leader {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.leaders[id] = leader
	}
}

// findGroup returns the record of a name. Only the directory's leader can say that there
// is none, because the group may just have been created.
func (c *Cluster) findGroup(ctx context.Context, name string) (directory.Group, error) {
	if g := c.dir.group(name); g.Phase == directory.Ready {
		return g, nil
	}
	limited, cancel := context.WithTimeout(ctx, attemptTimeouts*c.timeout)
	defer cancel()
	g, err := c.resolve(limited, name)
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		err = fmt.Errorf("%w: this process knows no such group, and can't check that: %v",
			raft.ErrNoLeader, err)
	}
	return g, err
}

// search is the state of one call that looks for a replica to serve it.
type search struct {
	hint    raft.Peer     // the leader that the last refusal has named
	asked   []raft.PeerID // in this round
	refusal error         // the last one
	pause   time.Duration // after the last round
	waited  time.Duration // all pauses
}

// do has a replica serve a call. Its errors are a *raft.Error.
func (r *route) do(ctx context.Context, call *groupCall) (groupAnswer, error) {
	c := r.c
	for s := (search{}); ; {
		to, err := r.next(ctx, call, &s)
		if err != nil {
			return groupAnswer{}, r.fail(call, raft.NotAppended, err)
		}
		answer, err := c.send(ctx, to, call)
		if err == nil {
			if r.pin(call.group); !call.anyVoter() {
				c.router.remember(call.group, to.ID)
			}
			return answer, nil
		}
		outcome, cause := call.judge(err)
		switch {
		case outcome != raft.NotAppended:
			r.pin(call.group)
			return groupAnswer{}, r.fail(call, outcome, cause)
		case errors.Is(err, ErrNoGroup) && r.pinned() == "":
			// The name came from a stale copy, which is being brought up to date.
		case errors.Is(err, raft.ErrNotAllowed) && s.waited >= attemptTimeouts*c.timeout,
			!mayMoveOn(err):
			return groupAnswer{}, r.fail(call, outcome, cause)
		case errors.Is(err, context.DeadlineExceeded):
			call.patience = min(2*call.patience, time.Hour)
		}
		s.hint, _ = raft.LeaderOf(err)
		if s.refusal == nil || ctx.Err() == nil {
			s.refusal = cause
		}
	}
}

// next returns the process to ask, and sets the call's group. It pauses when all were asked.
func (r *route) next(ctx context.Context, call *groupCall, s *search) (raft.Peer, error) {
	c := r.c
	for {
		switch {
		case c.life.Err() != nil:
			return raft.Peer{}, raft.ErrStopped
		case ctx.Err() != nil && s.refusal != nil:
			return raft.Peer{}, fmt.Errorf("%w: %w; the last attempt: %v", ctx.Err(), raft.ErrNoLeader,
				s.refusal)
		case ctx.Err() != nil:
			return raft.Peer{}, ctx.Err()
		}
		g, err := r.record(ctx)
		if err != nil {
			return raft.Peer{}, err
		}
		if call.group = g.ID; g.Phase == directory.Deleting {
			s.refusal = errDeleting
		} else if to, ok := c.choose(call, g.Replicas, s); ok {
			return to, nil
		}
		s.pause = min(max(2*s.pause, time.Millisecond), c.timeout/roundsPerTimeout)
		s.asked, s.waited = s.asked[:0], s.waited+s.pause
		sleep(ctx, s.pause)
	}
}

// Until a deletion is complete, a process with a stale copy may still be served. So nobody is told
// before then that there is no group.
var (
	errDeleting = fmt.Errorf("%w: the group is being deleted", raft.ErrNoLeader)
	errDeleted  = fmt.Errorf("%w: it was deleted", ErrNoGroup)
)

// choose returns the most promising process that was not asked in this round, and is not silent.
func (c *Cluster) choose(call *groupCall, replicas []raft.PeerID, s *search) (raft.Peer, bool) {
	var first raft.PeerID
	if n, ok := c.host.Group(call.group); ok {
		if first = c.hostOpts.ID; !call.anyVoter() {
			first = c.router.host.Leader(n).ID
		}
	}
	for _, ids := range [][]raft.PeerID{{s.hint.ID, first, c.router.leader(call.group)}, replicas} {
		for _, id := range ids {
			if id == "" || slices.Contains(s.asked, id) {
				continue
			}
			s.asked = append(s.asked, id)
			to, err := c.reach(id, s.hint)
			if err == nil {
				return to, true
			}
			// That the leader is silent says more than that others have named it.
			if s.refusal == nil || id == s.hint.ID {
				s.refusal = err
			}
		}
	}
	return raft.Peer{}, false
}

var errMissed = errors.New("its heartbeats have stopped, or it is stalled")

// reach returns the address of a process, or why it is of no use to send it anything now.
func (c *Cluster) reach(id raft.PeerID, hint raft.Peer) (raft.Peer, error) {
	to := raft.Peer{ID: id}
	if id == c.hostOpts.ID {
		return to, nil
	}
	var p directory.Process
	if c.dir.read(func(s *directory.State) { p, _ = s.Process(id) }); id == hint.ID {
		to.Addr = hint.Addr // the copy may be older than the process
	}
	if to.Addr = cmp.Or(p.Addr, to.Addr); to.Addr == "" {
		return to, fmt.Errorf("process %s is not in the directory", id)
	}
	var suspicion error
	if c.router.host.SeemsDown(id) {
		suspicion = errMissed
	}
	return to, c.rpc.Trouble(to, suspicion)
}

// send makes one attempt.
func (c *Cluster) send(ctx context.Context, to raft.Peer, call *groupCall) (groupAnswer, error) {
	if to.ID == c.hostOpts.ID {
		return c.serveCall(ctx, call)
	}
	service := groupService
	if len(call.unless) > 0 {
		service = watchService
	}
	reply, err := c.rpc.Call(ctx, to, service, call.encode())
	if err != nil {
		return groupAnswer{}, err
	}
	return decodeAnswer(reply)
}

// judge returns what the error of an attempt means for the call, and its cause.
func (call *groupCall) judge(err error) (raft.Outcome, error) {
	outcome := raft.OutcomeOf(err)
	if e, ok := err.(*raft.Error); ok {
		err = e.Err
	}
	switch {
	case call.op == opQuery, errors.Is(err, rpc.ErrNotServed):
		outcome = raft.NotAppended
	case errors.Is(err, rpc.ErrReplyDropped):
		outcome = raft.Committed
	}
	return outcome, err
}

// elsewhere are the causes for which a replica refuses what another one may serve.
var elsewhere = []error{
	raft.ErrNotLeader, raft.ErrNoLeader, raft.ErrLeadershipLost, raft.ErrTransferring,
	raft.ErrRemoved, raft.ErrStopped, raft.ErrFailed, raft.ErrDiverged, context.DeadlineExceeded,
	rpc.ErrNotServed, rpc.ErrNoAnswer,
}

// mayMoveOn reports whether another attempt may succeed, after one that has had no effect.
func mayMoveOn(err error) bool {
	is := func(cause error) bool { return errors.Is(err, cause) }
	return !is(raft.ErrBusy) && !is(raft.ErrTooLarge) && slices.ContainsFunc(elsewhere, is)
}

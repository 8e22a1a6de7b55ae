package sofajraft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// job is an admin request that a local member has sent to a Java leader. The member repeats the request until the job
// is done.
type job struct {
	id uint64
	// reply buffers the result once the request has finished.
	reply chan member.AdminReply
}

// keptJobs is how many results of admin requests are cached, because a reply may be lost and the request repeated.
const keptJobs = 16

// jobOf returns the job with that id, and creates it if necessary. If known is false, the caller must start the job.
func (g *group) jobOf(id uint64) (j *job, known bool) {
	for _, j := range g.jobs {
		if j.id == id {
			return j, true
		}
	}
	if len(g.jobs) >= keptJobs {
		if i := slices.IndexFunc(g.jobs, func(j *job) bool { return len(j.reply) > 0 }); i >= 0 {
			g.jobs = slices.Delete(g.jobs, i, i+1)
		}
	}
	j = &job{id, make(chan member.AdminReply, 1)}
	g.jobs = append(g.jobs, j)
	return j, false
}

// askLeader forwards the local member's request for a membership change or a leadership transfer to a Java leader. If
// the leader does not answer within half an election timeout, askLeader returns a "pending" reply, and the local member
// asks again.
func (g *group) askLeader(ctx context.Context, addr string, body []byte) ([]byte, error) {
	r, err := member.DecodeAdminRequest(body)
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	if g.life.Err() != nil {
		g.mu.Unlock()
		return nil, raft.ErrStopped
	}
	j, known := g.jobOf(r.ID)
	if !known {
		g.wg.Go(func() { j.reply <- g.runAdminRequest(addr, &r) })
	}
	g.mu.Unlock()
	reply := member.AdminReply{Pending: true}
	select {
	case reply = <-j.reply:
		// Put the reply back into the channel, so that a retry of the same request gets it too.
		j.reply <- reply
	case <-time.After(g.t.o.ElectionTimeout / 2):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	reply.Known = known
	return member.EncodeAdminReply(&reply)
}

// leaderCalls sends admin RPCs, such as membership changes, to the Java leader at addr.
type leaderCalls struct {
	g    *group
	ctx  context.Context
	addr string
}

func (l *leaderCalls) ask(m *wire.Method, request wire.Message) (wire.Message, error) {
	r, err := l.g.t.links.ask(l.ctx, l.addr, m, request)
	return r, mapError(err)
}

// mapError translates the error code in a Java leader's response to the equivalent error of package raft. The result
// also wraps the original error.
func mapError(err error) error {
	var remote *remoteError
	if !errors.As(err, &remote) {
		return err
	}
	is := raft.ErrNotAllowed
	switch remote.e.Code {
	case wire.NoLeader, wire.Again, wire.Exception: // sofa-jraft returns Exception (-1) if it is not the leader
		is = raft.ErrNotLeader
	case wire.Busy:
		return &busyError{fmt.Errorf("%w: %w", raft.ErrChangeInProgress, err)}
	case wire.CatchUp:
		is = raft.ErrCatchUp
	case wire.Invalid:
		is = raft.ErrBadConfiguration
	}
	return fmt.Errorf("%w: %w", is, err)
}

// busyError is the "busy" response of a Java leader to an admin request. It means that a membership change is in
// progress, or that the leader has only just been elected; sofa-jraft does not say which. A Go leader would make the
// caller wait in the second case. To match that, the request is retried until the caller gives up.
type busyError struct{ error }

// Unwrap returns the wrapped error.
func (e *busyError) Unwrap() error { return e.error }

// Is matches raft.ErrNoLeader, which makes the member retry; see member.AdminClient.
func (e *busyError) Is(target error) bool { return target == raft.ErrNoLeader }

func (g *group) runAdminRequest(addr string, r *member.AdminRequest) member.AdminReply {
	patience := r.Patience
	if patience == 0 {
		patience = time.Hour
	}
	ctx, cancel := context.WithTimeout(g.life, patience)
	defer cancel()
	l := &leaderCalls{g, ctx, addr}
	before, err := l.configuration()
	if err != nil {
		// If the leader has not answered, return ErrNoLeader, which makes the local member retry. That is safe, because
		// so far only the configuration was requested.
		if !answered(err) {
			err = fmt.Errorf("%w: %w", raft.ErrNoLeader, err)
		}
		return member.AdminReply{Err: err}
	}
	if r.Op == member.OpTransfer {
		return l.transfer(&before, r.To)
	}
	after, err := message.ApplyEdits(&before, r.Edits)
	if err != nil {
		return member.AdminReply{Err: err}
	}
	unknown, err := l.change(&before, &after)
	return member.AdminReply{Configuration: after, Err: err, Unknown: unknown}
}

// answered reports whether err is nil or an error response from the leader. Otherwise the outcome of the call is
// unknown.
func answered(err error) bool {
	var remote *remoteError
	return err == nil || errors.As(err, &remote)
}

func (l *leaderCalls) configuration() (raft.Configuration, error) {
	r, err := l.ask(wire.GetPeers, &wire.PeersRequest{Group: string(l.g.member.Group), Leader: l.addr})
	if err != nil {
		return raft.Configuration{}, err
	}
	p := r.(*wire.PeersResponse)
	return wire.ParseConfiguration(p.Peers, nil, p.Learners)
}

// transfer asks the Java leader to transfer its leadership. On success it returns a "pending" reply, so that the local
// member keeps polling until it sees a new leader.
func (l *leaderCalls) transfer(conf *raft.Configuration, to raft.PeerID) member.AdminReply {
	one := wire.OnePeer{Group: string(l.g.member.Group), Leader: l.addr}
	if to != "" {
		p, ok := conf.Peer(to)
		if !ok {
			return member.AdminReply{Err: fmt.Errorf("%w: %s is not a member", raft.ErrNotElectable, to)}
		}
		var err error
		if one.Peer, err = wire.FormatPeer(raft.Peer{ID: p.ID, Addr: p.Addr}); err != nil {
			return member.AdminReply{Err: err}
		}
	}
	if _, err := l.ask(wire.TransferLeader, &wire.TransferRequest{OnePeer: one}); err != nil {
		return member.AdminReply{Err: err, Unknown: !answered(err)}
	}
	return member.AdminReply{Pending: true}
}

// change asks the Java leader to go from one configuration to another. The difference must fit into a single admin RPC
// of sofa-jraft. The boolean result is true if the outcome is unknown: the change may have been made despite the error.
func (l *leaderCalls) change(before, after *raft.Configuration) (unknown bool, err error) {
	voterIn, voterOut := missing(after.Voters, before.Voters), missing(before.Voters, after.Voters)
	learnerIn, learnerOut := missing(after.Learners, before.Learners),
		missing(before.Learners, after.Learners)
	one := wire.OnePeer{Group: string(l.g.member.Group), Leader: l.addr}
	list := wire.PeerList{Group: one.Group, Leader: one.Leader}
	changes := slices.Concat(voterIn, voterOut, learnerIn, learnerOut)
	if list.Peers, err = wire.FormatPeers(changes); err != nil || len(changes) == 0 {
		return false, err
	}
	one.Peer = list.Peers[0]
	var request wire.Message
	var m *wire.Method
	switch n := len(changes); {
	case n == 1 && len(voterIn) == 1:
		m, request = wire.AddPeer, &wire.AddPeerRequest{OnePeer: one}
	case n == 1 && len(voterOut) == 1:
		m, request = wire.RemovePeer, &wire.RemovePeerRequest{OnePeer: one}
	case n == len(learnerIn):
		m, request = wire.AddLearners, &wire.AddLearnersRequest{PeerList: list}
	case n == len(learnerOut):
		m, request = wire.RemoveLearners, &wire.RemoveLearnersRequest{PeerList: list}
	default:
		return false, fmt.Errorf("%w: the leader at %s is a member of sofa-jraft, which adds or removes "+
			"one voter at a time, or learners: make the changes one by one", raft.ErrBadConfiguration,
			l.addr)
	}
	_, err = l.ask(m, request)
	return !answered(err), err
}

// missing returns the peers that are in a but not in b.
func missing(a, b []raft.Peer) (list []raft.Peer) {
	for _, p := range a {
		if !slices.Contains(b, p) {
			list = append(list, p)
		}
	}
	return list
}

// Package requests carries out the requests of operators: membership changes, leadership transfers, and the forced recovery from
// a lost quorum. The methods of a [Client] run in the goroutines of their callers, and reach the
// event loop only through a [Replica]. Each request to another member has a goroutine of its own, which ends with that request.
package requests

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/engine/env"
	"github.com/jraft-go/jraft/internal/engine/view"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Replica is what a [Client] needs of its replica. The Queue methods pass input to the event loop. They must not block, and fail
// if the member has stopped.
type Replica interface {
	// QueueAdmin passes on a request, or its withdrawal.
	QueueAdmin(member.AdminInput) error
	// QueueReset replaces the voters without a quorum. If that succeeds, the status is published before done is called.
	QueueReset(voters []raft.Peer, done func(raft.Outcome, error)) error
	// QueueComparison makes the member ask the given voters, and its former members, for their last entries.
	QueueComparison(voters []raft.Peer) error
	// QueueViewer makes the event loop publish its status, and then close the channel.
	QueueViewer(published chan struct{}) error
	// DataDir returns the directory that has the audit trail.
	DataDir() datadir.Dir
}

// Options say how a [Client] reaches the other members.
type Options struct {
	Cluster   string
	Transport transport.Transport
}

// Client makes the requests of one member. Its methods may be called concurrently.
type Client struct {
	env     *env.Env
	latest  *view.Latest
	replica Replica
	opts    Options
	// changed is the index of the configuration that the last successful change has returned. The reply may arrive before
	// this member has that configuration.
	changed atomic.Uint64
}

// Init must be called before any other method.
func (c *Client) Init(e *env.Env, latest *view.Latest, r Replica, o Options) {
	c.env, c.latest, c.replica, c.opts = e, latest, r, o
}

// Ask sends an admin request to the leader, and retries with each new leader, until there is a reply, ctx ends, or this
// member stops.
func (c *Client) Ask(
	ctx context.Context, op string, req member.AdminRequest,
) (member.AdminReply, error) {
	reply := c.runClient(ctx, req)
	if reply.Err == nil {
		if req.Op == member.OpChangePeers {
			c.changed.Store(uint64(reply.Configuration.Index))
		}
		return reply, nil
	}
	outcome := raft.NotAppended
	if reply.Unknown {
		outcome = raft.Unknown
	}
	return member.AdminReply{To: reply.To}, c.env.Wrap(op, outcome, reply.Err)
}

// adminAnswer is the result of one attempt to forward an admin request to another member.
type adminAnswer struct {
	attempt uint64
	reply   []byte
	err     error
}

// runClient sends an admin request to the leader, and waits for its outcome. A [member.AdminClient] decides where to
// send it and when to retry, and runClient does the I/O.
func (c *Client) runClient(ctx context.Context, req member.AdminRequest) member.AdminReply {
	req.ID = env.Random()
	var until time.Duration
	if end, ok := ctx.Deadline(); ok {
		until = max(end.Sub(c.env.Epoch), 1)
	}
	client := member.NewAdminClient(c.env.ID, c.env.ElectionTimeout(), req, until)
	if err := cmp.Or(c.env.Ended(), ctx.Err()); err != nil {
		client.Cancel(err)
	}
	var (
		ctxDone, ending = ctx.Done(), c.env.Ending()
		local           = &adminCall{}
		attempt         uint64
		answers         chan adminAnswer
		cancel          = func() {}
		timer           = time.NewTimer(0)
		pending         pendingAttempt
	)
	defer timer.Stop()
	defer func() { cancel() }()
	for {
		leader, changed := c.env.Leader.Watch()
		s := c.latest.Load()
		leader = pending.leader(c.env.Now(), leader, c.env.ElectionTimeout())
		known := max(s.Configuration.Index, raft.Index(c.changed.Load()))
		step, a := client.Next(c.env.Now(), leader, known, s.Removed)
		switch step {
		case member.AdminDone:
			return client.Reply()
		case member.AdminServe:
			local, attempt, pending = c.serveLocal(a.Request), a.Number, pendingAttempt{}
		case member.AdminWithdraw:
			c.withdraw(local, cmp.Or(ctx.Err(), c.env.Ended()))
		case member.AdminSend:
			cancel()
			lostAt, _ := client.Deadline()
			answers, pending = make(chan adminAnswer, 1), pendingAttempt{to: a.To, lostAt: lostAt}
			cancel = c.sendAdmin(a, answers)
		}
		timer.Stop()
		if at, ok := client.Deadline(); ok {
			at = min(at, cmp.Or(pending.until, at))
			timer.Reset(max(at-c.env.Now(), 0))
		}
		select {
		case reply := <-local.reply:
			client.Decided(c.env.Now(), attempt, reply)
		case answer := <-answers:
			pending = pendingAttempt{}
			client.Replied(c.env.Now(), answer.attempt, answer.reply, answer.err)
		case <-changed:
		case <-timer.C:
		case <-ctxDone:
			client.Cancel(c.latest.Explain(ctx.Err()))
			ctxDone = nil
		case <-ending:
			client.Cancel(c.env.Ended())
			ending = nil
		}
	}
}

// pendingAttempt is an attempt that another member has not answered yet. It is zero if there is none.
type pendingAttempt struct {
	to raft.Peer
	// lostAt is when the client gives the attempt up. From then on it must know the true leader, or it would resend to the
	// former one.
	lostAt time.Duration
	// until is when the wait for the answer ends. It is 0 until another member is known to lead.
	until time.Duration
}

// leader returns the leader to pass to [member.AdminClient.Next]. It holds back the news of another leader until the former
// one has answered, but for no longer than a tenth of an election timeout.
//
// A former leader usually runs, and answers that it has done nothing. Without that answer the client must assume that the
// attempt may have taken effect. It could then neither correct an outdated index, nor tell an earlier transfer from its own.
func (p *pendingAttempt) leader(now time.Duration, current raft.Peer, electionTimeout time.Duration) raft.Peer {
	if p.to.ID == "" || current.ID == "" || current.ID == p.to.ID {
		p.until = 0
		return current
	}
	p.until = cmp.Or(p.until, min(now+electionTimeout/10, p.lostAt))
	if now < p.until {
		return p.to
	}
	*p = pendingAttempt{}
	return current
}

// sendAdmin sends a request to another member. The returned function cancels it.
func (c *Client) sendAdmin(a member.AdminAttempt, done chan<- adminAnswer) (cancel func()) {
	ctx, cancel := context.WithCancel(c.env.Life())
	go func() {
		reply, err := c.opts.Transport.Call(ctx, a.To.Addr, &transport.Request{
			Cluster: c.opts.Cluster, Group: c.env.Group, From: c.env.ID, To: a.To.ID,
			Kind: transport.AdminRequest, Body: a.Bytes,
		})
		done <- adminAnswer{a.Number, reply, err}
	}()
	return cancel
}

// AskEach sends a valid request to all the given members at once, and returns the replies that arrive before ctx ends. A reply
// that can't be decoded has Err set.
func (c *Client) AskEach(ctx context.Context, peers []raft.Peer, req *member.AdminRequest) (replies []member.AdminReply) {
	body, _ := member.EncodeAdminRequest(req)
	answers := make(chan adminAnswer, len(peers))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, p := range peers {
		context.AfterFunc(ctx, c.sendAdmin(member.AdminAttempt{To: p, Bytes: body}, answers))
	}
	for range peers {
		if answer := <-answers; answer.err == nil {
			reply, err := member.DecodeAdminReply(answer.reply)
			reply.Err = cmp.Or(err, reply.Err)
			replies = append(replies, reply)
		}
	}
	return replies
}

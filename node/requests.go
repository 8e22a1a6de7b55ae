package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// adminCall is an admin request on its way to this member's server.
type adminCall struct {
	member.AdminRequest
	reply chan member.AdminReply // capacity 1
}

// AdminReplied implements member.AdminCaller. Only the first reply counts.
func (c *adminCall) AdminReplied(r member.AdminReply) {
	select {
	case c.reply <- r:
	default:
	}
}

// serveLocal gives a request to this member's server. There is always a reply.
func (n *Node) serveLocal(r member.AdminRequest) *adminCall {
	c := &adminCall{AdminRequest: r, reply: make(chan member.AdminReply, 1)}
	input := member.AdminInput{Request: r, Caller: c}
	if err := n.inbox.admin(input); err != nil {
		c.AdminReplied(member.AdminReply{Err: err})
	}
	return c
}

// withdraw tells the server that the caller no longer waits. The reply then says what became of the
// request.
func (n *Node) withdraw(c *adminCall, cause error) {
	w := member.AdminInput{Request: c.AdminRequest, Withdrawn: cause}
	_ = n.inbox.admin(w) // after an error the member ends, and replies to all
}

// serveAdmin answers a request from another member.
func (n *Node) serveAdmin(ctx context.Context, from raft.PeerID, request []byte) ([]byte, error) {
	r, err := member.DecodeAdminRequest(request)
	if err != nil {
		return member.EncodeAdminReply(&member.AdminReply{Err: err})
	}
	r.From = from
	for {
		var reply member.AdminReply
		select {
		case reply = <-n.serveLocal(r).reply:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if reply.Unauthorized {
			if reply.Err = n.authorize(from, actionOf(r.Op)); reply.Err == nil {
				r.Allowed = true
				continue
			}
		}
		return member.EncodeAdminReply(&reply)
	}
}

// adminStarted logs a request that the core was given.
func (l *loop) adminStarted(now time.Duration, t member.AdminTask) {
	if t.Withdrawn != nil {
		return
	}
	by := string(cmp.Or(t.Request.From, l.node.opts.ID)) // nothing else records who asked
	if t.Request.Op == member.OpTransfer {
		l.node.log.Info("raft: leadership transfer started", "to", string(t.Request.To), "by", by)
	} else if s := l.core.Status(); s.Changing != nil {
		l.publish(now) // the status says who may fetch snapshots, and a new voter may ask at once
		l.node.log.Info("raft: membership change started", "from", s.Configuration.String(),
			"to", s.Changing.String(), "by", by)
	}
}

// adminDecided logs the requests that the core has finished, and explains their errors.
func (l *loop) adminDecided(
	now time.Duration, changes []core.Changed, transfers []core.Transferred,
) {
	before := l.node.status.Load()
	l.publish(now) // the status must not be older than a result that the caller has
	for i := range changes {
		c := &changes[i]
		if c.Err != nil {
			c.Err = withReasons(c.Err, before)
			l.node.log.Info("raft: membership change failed", "error", c.Err)
		} else {
			l.node.log.Info("raft: membership change finished", "to", c.Configuration.String())
		}
	}
	for i := range transfers {
		t := &transfers[i]
		if t.Err != nil {
			l.node.log.Info("raft: leadership transfer failed", "error", t.Err)
		} else {
			l.node.log.Info("raft: leadership transfer finished", "to", string(t.To))
		}
	}
}

// withReasons adds to an error why new voters that did not catch up could not be reached.
func withReasons(err error, s *Status) error {
	if !errors.Is(err, raft.ErrCatchUp) || s.PendingChange == nil {
		return err
	}
	for i := range s.Peers {
		p := &s.Peers[i]
		if p.Unreachable != nil && slices.Contains(s.PendingChange.CatchingUp, p.ID) {
			err = fmt.Errorf("%w; %s can't be reached: %w", err, p.ID, p.Unreachable)
		}
	}
	return err
}

// ask sends a request to the leader, and to the next one if that is lost, until there is a reply or
// ctx or this member ends.
func (n *Node) ask(
	ctx context.Context, op string, r member.AdminRequest,
) (member.AdminReply, error) {
	reply := n.runClient(ctx, r)
	if reply.Err == nil {
		return reply, nil
	}
	outcome := raft.NotAppended
	if reply.Unknown {
		outcome = raft.Unknown
	}
	return member.AdminReply{To: reply.To}, n.wrap(op, outcome, reply.Err)
}

// adminAnswer is the answer to a request that was sent to another member.
type adminAnswer struct {
	attempt uint64
	reply   []byte
	err     error
}

// runClient carries out what a [member.AdminClient] decides.
func (n *Node) runClient(ctx context.Context, r member.AdminRequest) member.AdminReply {
	r.ID = random()
	var until time.Duration
	if end, ok := ctx.Deadline(); ok {
		until = max(end.Sub(n.epoch), 1)
	}
	client := member.NewAdminClient(n.opts.ID, n.electionTimeout(), r, until)
	if err := cmp.Or(n.ended(), ctx.Err()); err != nil {
		client.Cancel(err)
	}
	var (
		ctxDone, ending = ctx.Done(), n.ending
		local           = &adminCall{}
		attempt         uint64
		answers         chan adminAnswer
		cancel          = func() {}
		timer           = time.NewTimer(0)
	)
	defer timer.Stop()
	defer func() { cancel() }()
	for {
		leader, changed := n.leader.watch()
		s := n.status.Load()
		step, a := client.Next(n.now(), leader, s.Configuration.Index, s.Removed)
		switch step {
		case member.AdminDone:
			return client.Reply()
		case member.AdminServe:
			local, attempt = n.serveLocal(a.Request), a.Number
		case member.AdminWithdraw:
			n.withdraw(local, cmp.Or(ctx.Err(), n.ended()))
		case member.AdminSend:
			cancel()
			answers = make(chan adminAnswer, 1)
			cancel = n.sendAdmin(a, answers)
		}
		timer.Stop()
		if at, ok := client.Deadline(); ok {
			timer.Reset(max(at-n.now(), 0))
		}
		select {
		case reply := <-local.reply:
			client.Decided(n.now(), attempt, reply)
		case answer := <-answers:
			client.Replied(n.now(), answer.attempt, answer.reply, answer.err)
		case <-changed:
		case <-timer.C:
		case <-ctxDone:
			client.Cancel(ctx.Err())
			ctxDone = nil
		case <-ending:
			client.Cancel(n.ended())
			ending = nil
		}
	}
}

// sendAdmin sends a request to another member. The returned function cancels it.
func (n *Node) sendAdmin(a member.AdminAttempt, done chan<- adminAnswer) (cancel func()) {
	ctx, cancel := context.WithCancel(n.life)
	go func() {
		reply, err := n.opts.Transport.Call(ctx, a.To.Addr, &transport.Request{
			Cluster: n.opts.Cluster, Group: n.opts.Group, From: n.opts.ID, To: a.To.ID,
			Kind: transport.AdminRequest, Body: a.Bytes,
		})
		done <- adminAnswer{a.Number, reply, err}
	}()
	return cancel
}

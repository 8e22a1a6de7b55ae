package requests

import (
	"context"

	"github.com/jraft-go/jraft/internal/engine/env"
	"github.com/jraft-go/jraft/internal/member"
)

// This file passes admin requests to this member's own event loop.

// adminCall pairs an admin request, such as a membership change, with its reply channel.
type adminCall struct {
	member.AdminRequest
	// reply is buffered, so that the event loop can reply without blocking.
	reply chan member.AdminReply
}

// AdminReplied implements member.AdminCaller. Only the first reply counts.
func (c *adminCall) AdminReplied(r member.AdminReply) {
	select {
	case c.reply <- r:
	default:
	}
}

// serveLocal passes a request to this member's admin server. The returned call always gets a reply.
func (c *Client) serveLocal(req member.AdminRequest) *adminCall {
	call := &adminCall{AdminRequest: req, reply: make(chan member.AdminReply, 1)}
	input := member.AdminInput{Request: req, Caller: call}
	if err := c.replica.QueueAdmin(input); err != nil {
		call.AdminReplied(member.AdminReply{Err: err})
	}
	return call
}

// withdraw tells the member that the caller of an admin request, such as a membership change, has given up. The outcome
// of the request is still sent to call.reply.
func (c *Client) withdraw(call *adminCall, cause error) {
	w := member.AdminInput{Request: call.AdminRequest, Withdrawn: cause}
	// Ignore the error. It means that the member is stopping, and shutdown answers all pending requests.
	_ = c.replica.QueueAdmin(w)
}

// Serve passes another member's request to this member, and waits for the reply. It returns an error only if ctx ends first.
func (c *Client) Serve(ctx context.Context, req member.AdminRequest) (member.AdminReply, error) {
	select {
	case reply := <-c.serveLocal(req).reply:
		return reply, nil
	case <-ctx.Done():
		return member.AdminReply{}, ctx.Err()
	}
}

// HandOver transfers this member's leadership to any other voter. Unlike [Client.Ask], it never asks another leader.
func (c *Client) HandOver(ctx context.Context) error {
	call := c.serveLocal(member.AdminRequest{ID: env.Random(), Op: member.OpTransfer})
	select {
	case reply := <-call.reply:
		return reply.Err
	case <-ctx.Done():
		c.withdraw(call, ctx.Err())
		return (<-call.reply).Err
	}
}

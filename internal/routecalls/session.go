package routecalls

import (
	"context"

	"github.com/jraft-go/jraft/internal/engine/calls"
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/node"
)

// SubmitInSession intercepts node.Session.Submit.
func (r *Request) SubmitInSession(
	ctx context.Context, n *node.Node, s *node.Session, cmd []byte, done func(node.Result, error), o calls.CommandOptions, invalid error,
) {
	end := r.beginSubmitted(done)
	to, needsKey := r.keysFor(n, cmd, nil)
	if !needsKey || invalid != nil {
		handle.Open(n).SubmitInSession(ctx, s, cmd, end, o, invalid)
		return
	}
	// The session would take the client's retry for a new command.
	handle.Open(n).SubmitBy(ctx, s, func() (calls.Result, error) { return r.propose(ctx, n, cmd, o) }, to.refusal, end)
}

// applyInOrder is Apply for a session that has had a command of Submit.
func (r *Request) applyInOrder(ctx context.Context, n *node.Node, s *node.Session, cmd []byte, version uint32) (result node.Result, err error) {
	ended := make(chan struct{})
	r.SubmitInSession(ctx, n, s, cmd, func(got node.Result, failure error) {
		result, err = got, failure
		close(ended)
	}, calls.CommandOptions{Version: version}, nil)
	<-ended
	return result, err
}

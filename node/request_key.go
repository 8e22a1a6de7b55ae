package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/engine/calls"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/routecalls"
)

// This file gives a command the idempotency key of its HTTP request. Package routecalls has the rules.

// keyTarget is a table of keys that a command can get into.
type keyTarget interface {
	routecalls.Target
	// addKey returns the command with the key, which it may also put into the options.
	addKey(cmd []byte, o *calls.CommandOptions, key routecalls.Key) []byte
	// keyRefusal returns an error if the result of a command shows that it has not run.
	keyRefusal(value any) error
}

// keyTarget returns the table for a command that needs the key of its request, and otherwise nil.
func (n *Node) keyTarget(request *routecalls.Request, cmd []byte, session *message.Session) keyTarget {
	if session != nil || len(cmd) == 0 || !request.HasKey() {
		return nil
	}
	if n.typed != nil {
		switch lacks, isOwn := n.typed.LacksKey(cmd); {
		case lacks:
			return actorsMember{n}
		case isOwn:
			return nil
		}
	}
	return plainKeys{n}
}

// proposeWithKey is [Node.propose] for a command that needs the key of its request.
func (n *Node) proposeWithKey(
	ctx context.Context, request *routecalls.Request, to keyTarget, cmd []byte, o calls.CommandOptions,
) (result calls.Result, err error) {
	isAnswered := false
	err = request.SendWithKey(ctx, to, func(key routecalls.Key) (err error) {
		keyed := to.addKey(cmd, &o, key)
		result, err = n.propose(ctx, keyed, o)
		isAnswered = err == nil
		return cmp.Or(err, to.keyRefusal(result.Value))
	})
	if isAnswered {
		return result, nil
	}
	return result, callerr.Unchecked(err, callerr.ErrKeyUnchecked)
}

// submitWithKey is [Node.SubmitWait] for a command that needs the key of its request.
func (n *Node) submitWithKey(
	ctx context.Context, request *routecalls.Request, to keyTarget, cmd []byte, done callback, o calls.CommandOptions,
) {
	turn, err := request.AwaitTurn(ctx, to)
	if err != nil {
		done(n.counted(calls.Result{}, callerr.Unchecked(err, callerr.ErrKeyUnchecked)))
		return
	}
	keyed := to.addKey(cmd, &o, turn.Key)
	n.replica.Proposer.SubmitWait(ctx, keyed, callback(func(result Result, err error) {
		if explained := turn.End(cmp.Or(err, to.keyRefusal(result.Value))); err != nil {
			err = callerr.Unchecked(explained, callerr.ErrKeyUnchecked)
		}
		done(result, err)
	}), o, nil)
}

// keyTable identifies a table of the member's group, also across a restart of the member within its Host.
func (n *Node) keyTable(isPlain bool) routecalls.Table {
	if n.host != nil {
		return routecalls.Table{Owner: n.host, Group: string(n.opts.Group), IsPlain: isPlain}
	}
	return routecalls.Table{Owner: n, IsPlain: isPlain}
}

// plainKeys is the table of [OnceByKey].
type plainKeys struct{ node *Node }

// KeyTable implements routecalls.Target.
func (k plainKeys) KeyTable() routecalls.Table { return k.node.keyTable(true) }

// CheckRetry implements routecalls.Target.
func (k plainKeys) CheckRetry() error {
	if name := k.node.opts.foreign(); name != "" {
		return fmt.Errorf("%w: %s has no keys; if the route may run twice, wrap it in service.Idempotent", callerr.ErrKeyIgnored, name)
	}
	return nil
}

func (k plainKeys) addKey(cmd []byte, o *calls.CommandOptions, key routecalls.Key) []byte {
	if k.node.opts.foreign() == "" {
		sum := sha256.Sum256(cmd)
		o.Session = keyedSession(key.Text, key.Expires)
		o.Session.Request = message.RequestHash(key.Text, append(key.Caller[:], sum[:]...))
	}
	return cmd
}

func (plainKeys) keyRefusal(any) error { return nil }

// KeyTable implements routecalls.Target.
func (m actorsMember) KeyTable() routecalls.Table { return m.node.keyTable(false) }

func (m actorsMember) addKey(cmd []byte, _ *calls.CommandOptions, key routecalls.Key) []byte {
	return m.node.typed.WithKey(cmd, key)
}

func (m actorsMember) keyRefusal(value any) error { return m.node.typed.KeyRefusal(value) }

// CheckRetry implements routecalls.Target.
func (actorsMember) CheckRetry() error { return nil }

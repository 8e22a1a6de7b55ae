package node

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// actor is a state machine that does background work of its own.
type actor = bridge.Actor[*Node]

// started tells an actor that its member is running.
func (n *Node) started() {
	if n.actor != nil {
		n.actor.Started()
	}
}

// Leads implements replica.Owner.
func (o owner) Leads(term raft.Term) {
	if a := o.node.actor; a != nil {
		a.Lead(term)
	}
}

// actorsMember implements bridge.Member.
type actorsMember struct{ node *Node }

func (m actorsMember) Node() *Node                    { return m.node }
func (m actorsMember) Group() raft.GroupID            { return m.node.opts.Group }
func (m actorsMember) Logger() *slog.Logger           { return m.node.replica.Logger() }
func (m actorsMember) ElectionTimeout() time.Duration { return m.node.replica.ElectionTimeout() }
func (m actorsMember) Now() time.Time                 { return m.node.replica.EntryTime() }
func (m actorsMember) Life() context.Context          { return m.node.replica.Life() }
func (m actorsMember) Go(f func())                    { m.node.replica.Go(f) }

// maxOwnCommands limits the commands in flight that the state machines of a Host have proposed themselves. So even if
// the alarms of thousands of groups are due at once, a client's command waits behind at most this many alarm commands.
const maxOwnCommands = 128

func (m actorsMember) Pace(ctx context.Context) (done func(), err error) {
	h := m.node.host
	if h == nil {
		return func() {}, nil
	}
	select {
	case h.ownCommands <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// Release the slot early if the command is slow, so that a group that hangs does not block the others.
	free := sync.OnceFunc(func() { <-h.ownCommands })
	late := time.AfterFunc(m.ElectionTimeout()/10, free)
	return func() {
		late.Stop()
		free()
	}, nil
}

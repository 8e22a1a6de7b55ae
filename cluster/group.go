package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Group is a [typed.Target] that works on any process. Its methods may be called concurrently.
//
// Commands and linearizable queries go to the group's leader. A query with [node.Stale] or
// [node.MaxStale] goes to any voter, and to this process first. Calls wait for a leader until their
// context ends, and follow it when it moves. They need no quorum of the directory, unless this
// process does not know the name.
//
// A command is sent again only if it is known not to be in the log, or if it has a [typed.Key].
// Without a key, it fails with the outcome [raft.Unknown] when the leader's process falls silent.
type Group struct {
	routeHandle
	route route
}

// routeHandle lets package typed send queries to the Group that embeds it.
type routeHandle = bridge.Handle[node.ReadOption]

// Group returns the target for the commands and queries of a group. It costs next to nothing, so
// call it for each request:
//
//	job, err := enqueue.Do(ctx, c.Group("acme"), "payload")
//
// Calls fail with [ErrNoGroup] if there is no such group. Like an open file, the target stays with
// the group that its first call has found. After that was deleted, calls fail even if the name is
// in use again, so no retry reaches a later group.
func (c *Cluster) Group(name string) *Group {
	g := &Group{route: route{c: c, name: name}}
	g.routeHandle = bridge.NewHandle(&g.route)
	return g
}

// Apply implements [typed.Target]. It is [node.Node.Apply] on the group's leader, for a command
// from [typed.CommandOf.Encode]. It refuses [node.Once], for which there are keys, and ignores
// [node.NoForward].
func (g *Group) Apply(
	ctx context.Context, cmd []byte, opts ...node.ApplyOption,
) (result node.Result, err error) {
	call := groupCall{op: opApply, body: cmd}
	if len(opts) > 0 {
		if call.command, err = g.route.c.router.host.Command(opts); call.command.InSession {
			err = fmt.Errorf("%w: the groups of a cluster have no sessions; use typed.Key",
				errors.ErrUnsupported)
		}
		if err != nil {
			return result, g.route.fail(&call, raft.NotAppended, err)
		}
	}
	answer, err := g.route.do(ctx, &call)
	return node.Result{Index: answer.index, Term: answer.term, Value: answer.value()}, err
}

// route leads to one group, by its name until the first call, and then by its id.
type route struct {
	c    *Cluster
	name string

	mu      sync.Mutex
	id      raft.GroupID
	lookups int // of id
}

// StateMachine implements bridge.Router.
func (r *route) StateMachine() fsm.StateMachine { return r.c.router.sample }

// Query implements bridge.Router.
func (r *route) Query(ctx context.Context, q bridge.Query[node.ReadOption]) ([]byte, error) {
	read, err := r.c.router.host.Read(q.Options)
	call := groupCall{
		op: opQuery, name: q.Name, body: q.Arg, read: read, unless: q.Unless,
		patience: readTimeouts * r.c.timeout,
	}
	if err != nil {
		return nil, r.fail(&call, raft.NotAppended, err)
	}
	answer, err := r.do(ctx, &call)
	return answer.reply, err
}

// groupID returns the Raft group that calls go to.
func (r *route) groupID(ctx context.Context) (raft.GroupID, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.id == "" {
		r.mu.Unlock()
		id, err := r.c.findGroup(ctx, r.name)
		if r.mu.Lock(); err != nil {
			return "", err
		}
		if r.id == "" {
			r.id = id
		}
	}
	r.lookups++
	return r.id, nil
}

// forget undoes the route's first use, and reports whether there has been no other.
func (r *route) forget() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lookups == 1 {
		r.id = ""
	}
	return r.lookups == 1
}

func (r *route) fail(call *groupCall, outcome raft.Outcome, cause error) error {
	return callError(call.opName(), r.name, outcome, cause)
}

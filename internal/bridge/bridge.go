// Package bridge connects package cluster with packages node, typed and service, so that none of
// them has to export what only the routing of calls needs.
package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// ErrNoGroup is cluster.ErrNoGroup.
var ErrNoGroup = errors.New("no such group")

// Command is what the node.ApplyOptions of a call say.
type Command struct {
	ExpectTerm raft.Term
	Version    uint32
	InSession  bool
}

// Read is what the node.ReadOptions of a call say.
type Read struct {
	Mode     uint8 // a node.ReadMode
	AtLeast  raft.Index
	MaxStale time.Duration
}

// Standing is what a replica knows about its place in its group.
type Standing struct {
	Leader raft.Peer // zero: none is known
	// Settled: it is a voter that has applied something, and has not diverged. So it is not one that
	// is being built.
	Settled bool
}

// Package node sets these functions. Their arguments have its types, which this package can't name.
var (
	CommandOf  func(applyOptions any) (Command, error)
	ReadOf     func(readOptions any) (Read, error)
	StandingOf func(node any) Standing
	// SeemsDown reports whether the beat of a Host misses a peer.
	SeemsDown func(host any, peer raft.PeerID) bool
)

// Machine is a state machine of package typed.
type Machine interface {
	// Check returns why the machine would not understand a command.
	Check(cmd []byte) error
	// Ask runs a query, and returns its encoded reply.
	Ask(name string, arg []byte) ([]byte, error)
	// NextChange returns a channel that is closed when the state may have changed.
	NextChange() <-chan struct{}
}

// Find returns the first M among a state machine and those that it wraps, or the zero M.
func Find[M any](sm fsm.StateMachine) (none M) {
	for {
		switch m := sm.(type) {
		case M:
			return m
		case interface{ Unwrap() fsm.StateMachine }:
			sm = m.Unwrap()
		default:
			return none
		}
	}
}

// Query is a call of a named query.
type Query struct {
	Name string
	Arg  []byte
	Read Read
	// Unless is the SHA-256 of a reply, or empty. The query then waits until its reply is another.
	Unless []byte
}

// Router passes calls on to the replicas of one group, wherever they are.
type Router interface {
	// StateMachine returns a state machine of the group's application. It has no state.
	StateMachine() fsm.StateMachine
	// Query returns the encoded reply.
	Query(ctx context.Context, q Query) ([]byte, error)
}

// Handle gives the typed.Target that embeds it a [Router], and no exported method or field.
type Handle struct{ router Router }

// NewHandle returns the handle for a router.
func NewHandle(r Router) Handle { return Handle{r} }

func (h Handle) routed() Router { return h.router }

// RouterOf returns the router of a target that embeds a [Handle], and otherwise nil.
func RouterOf[T any](target T) Router {
	if h, ok := any(target).(interface{ routed() Router }); ok {
		return h.routed()
	}
	return nil
}

// Package bridge holds the internal interfaces between the packages cluster, node, typed and service. It lets them call
// each other without adding to their public APIs.
//
// It has only interfaces, and the values that cross them. The errors that several of those
// packages know are in package callerr.
package bridge

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/raft"
)

// Command holds the values of the node.ApplyOption arguments that were passed with one command.
type Command struct {
	ExpectTerm raft.Term
	Version    uint32
	InSession  bool
}

// Read holds the values of the node.ReadOption arguments that were passed with one read.
type Read struct {
	Mode     uint8 // a node.ReadMode
	AtLeast  raft.Index
	MaxStale time.Duration
}

// Find returns sm as an M. If sm is not an M, Find follows its chain of Unwrap methods, as [errors.As] does. It returns
// the zero value if the chain has no M.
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

// Query is a call of a named query. The type parameter R is node.ReadOption.
type Query[R any] struct {
	Name    string
	Arg     []byte
	Options []R
	// Unless, if set, is the SHA-256 of a previous reply. The query blocks until its reply changes.
	Unless []byte
	// Poll is true if the call is a long poll for a feed's events (Machine.Poll), and false for an ordinary query
	// (Machine.Ask).
	Poll bool
	// Shape describes the result type that the caller expects, so that the replica can detect a version mismatch.
	Shape []byte
}

// Router is the private side of a cluster.Group. It forwards calls to the group's replicas, on whichever process they run.
type Router[R any] interface {
	routecalls.Target
	// StateMachine returns an empty state machine, which only identifies the application that the group runs.
	StateMachine() fsm.StateMachine
	// Query runs q on one of the group's replicas, and returns the encoded reply.
	Query(ctx context.Context, q Query[R]) ([]byte, error)
}

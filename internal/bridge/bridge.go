// Package bridge holds the internal interfaces between the packages cluster, node, typed and service. It lets them call
// each other without adding to their public APIs.
//
// It has only interfaces, the values that cross them, and the handles that public types embed. The errors that several of those
// packages know are in package callerr.
package bridge

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/calltime"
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

// Inside gives package cluster access to the internals of a Host. The type parameters are *node.Node, node.ApplyOption
// and node.ReadOption, which this package can't import.
type Inside[N, A, R any] interface {
	// Command validates and resolves the options of a command.
	Command(opts []A) (Command, error)
	// Read validates and resolves the options of a read.
	Read(opts []R) (Read, error)
	// Leader returns the leader that a replica knows, or zero.
	Leader(replica N) raft.Peer
	// Settled reports whether a replica may serve reads without contacting the leader. It must be a voter that has
	// applied at least one entry, is not a witness, and has not diverged.
	Settled(replica N) bool
	// HasData reports whether a replica stores a command, committed or not, or a snapshot.
	HasData(replica N) (bool, error)
	// PadLog extends the log of a replica's group with no-ops, until the entry at index last is committed.
	PadLog(ctx context.Context, replica N, last raft.Index) error
	// SetMinVotersToUpgrade sets how many voters a group needs to raise its state machine version.
	SetMinVotersToUpgrade(voters int)
	// SeemsDown reports whether a peer sends no heartbeats, or says that it is stalled.
	SeemsDown(peer raft.PeerID) bool
	// Calls returns what logs and traces the calls of the Host's groups.
	Calls() *calltime.Reporter
	// Hung reports whether a replica has the problem "hung". It is much cheaper than the Host's verdict.
	Hung() bool
}

// HostHandle is embedded in node.Host. It lets other packages of this module reach the Host's internals through
// [InsideOf], without adding to the Host's public API.
type HostHandle[N, A, R any] struct{ inside Inside[N, A, R] }

// NewHostHandle wraps i, the interface to a node.Host's internals, in a handle that the Host can embed.
func NewHostHandle[N, A, R any](i Inside[N, A, R]) HostHandle[N, A, R] {
	return HostHandle[N, A, R]{i}
}

func (h HostHandle[N, A, R]) open() Inside[N, A, R] { return h.inside }

// InsideOf returns the interface to the internals of a node.Host, which the Host keeps in its embedded [HostHandle].
func InsideOf[N, A, R any](host interface{ open() Inside[N, A, R] }) Inside[N, A, R] {
	return host.open()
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

// Router forwards calls to the replicas of one group, on whichever process they run.
type Router[R any] interface {
	// StateMachine returns an empty state machine, which only identifies the application that the group runs.
	StateMachine() fsm.StateMachine
	// Query runs q on one of the group's replicas, and returns the encoded reply.
	Query(ctx context.Context, q Query[R]) ([]byte, error)
	// KeysMayExpire reports whether all processes understand typed.ExpiringKey.
	KeysMayExpire() bool
}

// Handle is embedded in cluster.Group. It lets package typed get the group's [Router] through [RouterOf], without
// adding to the group's public API.
type Handle[R any] struct{ router Router[R] }

// NewHandle wraps r for embedding in a cluster.Group.
func NewHandle[R any](r Router[R]) Handle[R] { return Handle[R]{r} }

func (h Handle[R]) routed() Router[R] { return h.router }

// RouterOf returns the [Router] that forwards calls to the replicas of target, a cluster.Group. It returns nil if
// target does not embed a [Handle].
func RouterOf[R, T any](target T) Router[R] {
	if h, ok := any(target).(interface{ routed() Router[R] }); ok {
		return h.routed()
	}
	return nil
}

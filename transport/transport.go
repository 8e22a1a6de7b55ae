// Package transport connects the members of raft groups.
//
// To run members, choose a transport and pass it to them as node.Options.Transport. Use package grpctransport or
// tcptransport in production, and a [Network] in tests. To change the transport of a running group, use [Either].
//
// To write a transport of your own, implement [Transport]. [Encode] and [Decode] turn messages into
// bytes and back, [EncodeRequest] and [DecodeRequest] do the same for requests, and a [Registry]
// hands what arrives to the members of the process. Run package transporttest in your tests: it
// checks what members rely on.
package transport

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Transport connects this process to its peers. One transport serves any number of groups. It may
// lose, delay, duplicate and reorder messages, but never changes them. All methods may be called
// concurrently. While a member runs, only Call may block.
//
// Members trust the From field of messages and requests. On an untrusted network, the transport must authenticate the
// sender, and drop anything whose From does not match.
//
// A member refuses a new address that is malformed, or that two members would have. Addresses that are already stored always
// load. A transport can replace the check of a single address with a method CheckAddr(addr string) error.
type Transport interface {
	// Register makes h the receiver of everything that is sent to a member of this process. It fails if the group is
	// already registered, if the member belongs to a different cluster than earlier members ([raft.ErrWrongCluster]),
	// or if the transport is closed ([raft.ErrStopped]).
	Register(m Member, h Handler) error

	// Unregister undoes Register. The handler is not called after Unregister has returned.
	Unregister(group raft.GroupID)

	// Send queues messages for the process at addr. It never blocks: messages that can't be queued or
	// delivered are dropped. They may be of several groups. The transport may read the messages after
	// Send has returned, but it does not keep the slice.
	Send(addr string, msgs []raft.Message)

	// Call sends a request to a member in the process at addr and returns the reply of its [Server]. It blocks until
	// the reply arrives, ctx ends, or [MaxCallTime] has passed. It fails at once if the peer is known to be
	// unreachable. Calls run concurrently and never delay messages. The transport does not use the request after Call
	// has returned, and the reply belongs to the caller. See [ErrUnreachable] for the errors. After most errors, the
	// peer may still have served the request.
	Call(ctx context.Context, addr string, r *Request) (reply []byte, err error)

	// MaxMessageBytes returns the size of the largest encoded message, and of the largest reply, that
	// the transport carries. It drops larger messages and refuses larger replies. The install of a snapshot needs
	// snapshot.MaxReplyBytes, which is a little more than 1 MiB.
	MaxMessageBytes() int

	// Addr returns the address under which peers reach this process.
	Addr() string

	// Close ends all connections and waits for the transport's goroutines. No handler is called after
	// it has returned.
	Close() error
}

// Member identifies a local member of a Raft group, for which a [Handler] is registered.
type Member struct {
	Cluster string
	Group   raft.GroupID
	ID      raft.PeerID
}

// Handler receives the messages for one member. It may also implement [Server], [BreakWatcher],
// [ResetWatcher] and [ProgressWatcher].
//
// Receive must not block. It may keep the messages, but not the slice, and is called concurrently. The transport has
// decoded the messages, and has checked that their cluster, group and receiver match the member. Nothing else about
// them has been checked.
type Handler interface {
	Receive(msgs []raft.Message)
}

// Server is an optional interface of a [Handler]: it answers the requests of [Transport].Call.
//
// Serve may take its time. It is called concurrently, for up to [MaxConcurrentRequests] requests of
// each kind. It must return soon after ctx ends, which happens when the caller gives up, when the
// member is unregistered and when the transport is closed. It must not keep the request.
//
// The reply may have up to [Transport].MaxMessageBytes. If release is not nil, the reply must not change until the
// transport calls release. The transport calls release at most once, from any goroutine, and possibly after Unregister.
// It may omit the call if the reply is small or the connection breaks. An error reaches the caller as text, wrapped in
// [ErrServe].
type Server interface {
	Serve(ctx context.Context, r *Request) (reply []byte, release func(), err error)
}

// Diagnoser is an optional interface of a [Transport]. It supplies diagnostics that members report to operators. Its
// methods must not block, because a member's event loop calls them.
type Diagnoser interface {
	// PeerError returns why there is no connection to an address, or nil if there is one, or the
	// reason is not known.
	PeerError(addr string) error
	// CertificateExpires returns the expiry time of this process's certificate once three quarters of its validity
	// period have passed. Otherwise it returns the zero time.
	CertificateExpires() time.Time
}

// Connector is an optional interface of a [Transport] that connects on demand. Followers exchange no messages until
// the leader fails. Keeping them connected saves the election the time to connect.
type Connector interface {
	// KeepConnected makes the transport stay connected to the peers, until the next call for the group
	// or until the group is unregistered. It must not block, nor keep the slice.
	KeepConnected(group raft.GroupID, peers []raft.Peer)
}

// Foreign is an optional interface of a [Transport] that speaks the protocol of another Raft library, so that members
// of both libraries can form one group. Members then immediately reject the operations that this protocol can't
// express: commands submitted on a follower, sessions, backups restored into the group, and leases. Otherwise they
// would wait for a reply that never comes. The methods must not block.
type Foreign interface {
	// Library returns the name of the Raft library whose protocol the transport speaks.
	Library() string
	// CheckPeer returns an error if the protocol can't represent p. Such a peer can't become a member, because a
	// configuration that contains it could not be sent.
	CheckPeer(p raft.Peer) error
}

// BreakWatcher is an optional interface of a [Handler]. The transport calls StreamBroken when the connection that
// carried a peer's control messages has ended and has not been replaced. The member then suspects that the peer's
// process is gone. So a transport should first try a new connection, and not call StreamBroken if the peer answers.
// The peer need not be a member of the handler's group. StreamBroken must not block.
type BreakWatcher interface {
	StreamBroken(from raft.PeerID)
}

// ResetWatcher is an optional interface of a [Handler]. The transport calls StreamReset when the connection that
// carried a peer's control messages has ended, before it tries a new connection. The member can then expect the peer
// to be silent for a few round trips. If the peer does not answer, the transport next notifies any [BreakWatcher].
// StreamReset must not block.
type ResetWatcher interface {
	StreamReset(from raft.PeerID)
}

// ProgressWatcher is an optional interface of a [Handler]. The transport calls Delivering a few times a second while
// a large message to a peer is making progress. This lets a member distinguish a slow link from one that carries no
// entries. The peer need not be a member of the handler's group. Delivering must not block.
type ProgressWatcher interface {
	Delivering(to raft.PeerID)
}

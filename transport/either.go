package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/bootstrap"
	"github.com/jraft-go/jraft/internal/net/encryption"
	"github.com/jraft-go/jraft/raft"
)

// Either returns a transport that receives on both first and second, which listen at different addresses. With it, a running
// group turns TLS on, or changes between TCP and gRPC, one member at a time. For the steps, see
// https://github.com/jraft-go/jraft/blob/main/docs/operate/CHANGE_TRANSPORT.md.
//
// The result's Addr is that of first. It reaches a peer with first if usesFirst returns true for the peer's address, and otherwise
// with second. It never tries the other transport, so a failed handshake can't make it fall back to plain text. usesFirst
// is called concurrently for each send, must not block, and must always give the same answer for an address.
//
// Members report the errors and the expiring certificates of both transports. For statistics, ask each transport. If only
// one of the two is a TCP or gRPC transport of this library with TLS, the member's health has the warning "plain-text".
//
// Close closes both transports. Either panics if an argument is nil.
func Either(first, second Transport, usesFirst func(addr string) bool) Transport {
	if first == nil || second == nil || usesFirst == nil {
		panic("transport: Either needs two transports and a function, but an argument is nil")
	}
	e := &either{Mark: encryption.Of(first, second), both: [...]Transport{first, second}, usesFirst: usesFirst}
	if bootstrap.IsInMemory(first) && bootstrap.IsInMemory(second) {
		return struct {
			*either
			bootstrap.InMemory
		}{either: e}
	}
	return e
}

// either has every optional method of a [Transport]. Where its transports lack one, it answers what a member would assume.
type either struct {
	encryption.Mark
	both      [2]Transport
	usesFirst func(addr string) bool
}

// indexFor returns the index in e.both of the transport that reaches an address.
func (e *either) indexFor(addr string) int {
	if e.usesFirst(addr) {
		return 0
	}
	return 1
}

func (e *either) to(addr string) Transport { return e.both[e.indexFor(addr)] }

// Register implements [Transport].
func (e *either) Register(m Member, h Handler) error {
	if err := e.both[0].Register(m, h); err != nil {
		return err
	}
	err := e.both[1].Register(m, h)
	if err != nil {
		e.both[0].Unregister(m.Group)
	}
	return err
}

// Unregister implements [Transport].
func (e *either) Unregister(group raft.GroupID) {
	for _, t := range e.both {
		t.Unregister(group)
	}
}

// Send implements [Transport].
func (e *either) Send(addr string, msgs []raft.Message) { e.to(addr).Send(addr, msgs) }

// Call implements [Transport].
func (e *either) Call(ctx context.Context, addr string, r *Request) ([]byte, error) {
	return e.to(addr).Call(ctx, addr, r)
}

// MaxMessageBytes implements [Transport].
func (e *either) MaxMessageBytes() int {
	return min(e.both[0].MaxMessageBytes(), e.both[1].MaxMessageBytes())
}

// Addr implements [Transport].
func (e *either) Addr() string { return e.both[0].Addr() }

// Close implements [Transport].
func (e *either) Close() error { return errors.Join(e.both[0].Close(), e.both[1].Close()) }

// KeepConnected implements [Connector].
func (e *either) KeepConnected(group raft.GroupID, peers []raft.Peer) {
	var own [2][]raft.Peer
	for _, p := range peers {
		i := e.indexFor(p.Addr)
		own[i] = append(own[i], p)
	}
	for i, t := range e.both {
		// An empty list counts too: it releases a peer that has moved to the other transport.
		if c, ok := t.(Connector); ok {
			c.KeepConnected(group, own[i])
		}
	}
}

// PeerError implements [Diagnoser].
func (e *either) PeerError(addr string) error {
	if d, ok := e.to(addr).(Diagnoser); ok {
		return d.PeerError(addr)
	}
	return nil
}

// CertificateExpires implements [Diagnoser]. It returns the earlier of two expiry times.
func (e *either) CertificateExpires() (earliest time.Time) {
	for _, t := range e.both {
		if d, ok := t.(Diagnoser); ok {
			if at := d.CertificateExpires(); !at.IsZero() && (earliest.IsZero() || at.Before(earliest)) {
				earliest = at
			}
		}
	}
	return earliest
}

// CheckAddr returns an error if the transport for an address could never dial that address.
func (e *either) CheckAddr(addr string) error {
	if t, ok := e.to(addr).(interface{ CheckAddr(string) error }); ok {
		return t.CheckAddr(addr)
	}
	return address.Check(addr)
}

// ListenerError returns why either transport has stopped accepting connections, or nil.
func (e *either) ListenerError() (all error) {
	for _, t := range e.both {
		if l, ok := t.(interface{ ListenerError() error }); ok {
			if err := l.ListenerError(); err != nil {
				all = errors.Join(all, fmt.Errorf("at %s: %w", t.Addr(), err))
			}
		}
	}
	return all
}

// Library implements [Foreign]. Members take the empty name for a transport of this library's protocol.
func (e *either) Library() (name string) {
	for _, t := range e.both {
		if f, ok := t.(Foreign); ok {
			name = cmp.Or(name, f.Library())
		}
	}
	return name
}

// CheckPeer implements [Foreign]. It asks both transports, because each may have to carry a configuration that contains p.
func (e *either) CheckPeer(p raft.Peer) (all error) {
	for _, t := range e.both {
		if f, ok := t.(Foreign); ok {
			all = errors.Join(all, f.CheckPeer(p))
		}
	}
	return all
}

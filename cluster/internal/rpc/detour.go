package rpc

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file routes requests around a failed link. The endpoint finds a third process that can reach the peer, and sends
// all requests through it until the link recovers. A request is forwarded only once, so it can't loop. The peer sees an
// ordinary request, so it needs no support for forwarding.

const (
	// forwardService sends a request on to another process.
	forwardService = "forward"
	// PingService is an unregistered service name that serves as a ping: a live process of any release answers with
	// ErrUnsupported.
	PingService = ""
	// maxForwarders is how many processes are tried in parallel as a route to an unreachable peer. One is usually
	// enough, but it may have just failed too.
	maxForwarders = 3
)

// Roster describes the other processes of the cluster. An endpoint holds no lock when it calls these methods.
type Roster interface {
	// Peers returns a new slice of all processes.
	Peers() []raft.Peer
	// Find returns the address of a process, or an error if the process is unknown or seems to be unreachable.
	Find(raft.PeerID) (raft.Peer, error)
	// Check returns an error if nothing may be sent to a process's address.
	Check(raft.Peer) error
	// Life returns the cluster's random ID, or 0 if this process does not know it yet.
	Life() uint64
}

// detour is a path to a peer through another process.
type detour struct {
	via raft.Peer
}

// HasDetour reports whether calls to peer go through a third process because the direct link has failed. It does not
// block, but may start a background search for such a route.
func (e *Endpoint) HasDetour(peer raft.Peer) bool {
	d, _ := e.detourTo(peer)
	return d != nil
}

// detourTo returns a route to peer through a third process, or nil if none is needed or known. During a search for a
// route, it also returns a channel that closes when the search ends.
func (e *Endpoint) detourTo(peer raft.Peer) (_ *detour, searched <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.links[raft.Peer{ID: peer.ID, Addr: peer.Addr}]
	if l == nil || e.opts.Roster == nil || e.closing || l.trouble() == nil {
		return nil, nil
	}
	if l.detour == nil && l.searched == nil && e.now >= l.nextSearchAt {
		l.searched, l.nextSearchAt = make(chan struct{}), e.now+1
		e.spawn(l.search)
	}
	return l.detour, l.searched
}

// awaitDetour returns a path to peer through another process, or nil. If a search for such a path is running, it waits
// for the result. The wait is short, because a dead peer is more likely than a cut link, and the caller may have other
// peers to try.
func (e *Endpoint) awaitDetour(ctx context.Context, peer raft.Peer) *detour {
	d, searched := e.detourTo(peer)
	if d == nil && searched != nil {
		select {
		case <-searched:
		case <-time.After(e.opts.Patience / 2):
		case <-ctx.Done():
		}
		d, _ = e.detourTo(peer)
	}
	return d
}

// search pings the peer through some random processes, and stores the best detour that works, or nil.
func (l *link) search() {
	e := l.e
	var pings sync.WaitGroup
	defer pings.Wait()
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	peers, asked, results := e.opts.Roster.Peers(), 0, make(chan *detour, maxForwarders)
	for _, i := range rand.Perm(len(peers)) {
		if via := peers[i]; asked < maxForwarders && via.ID != e.opts.ID && via.ID != l.peer.ID && !e.Silent(via) {
			asked++
			pings.Go(func() { results <- e.tryDetour(ctx, via, l.peer) })
		}
	}
	var best *detour
	for ; asked > 0 && best == nil; asked-- {
		if d := <-results; d != nil {
			best = d
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	close(l.searched)
	l.detour, l.searched = best, nil
}

// tryDetour pings peer through another process, via. It returns that path if the ping is answered, and nil otherwise.
func (e *Endpoint) tryDetour(ctx context.Context, via, peer raft.Peer) *detour {
	d := &detour{via: via}
	if _, err := e.callThrough(ctx, d, peer, PingService, nil); unanswered(err) {
		return nil
	}
	return d
}

func unanswered(err error) bool { return errors.Is(err, ErrNotServed) || errors.Is(err, ErrNoAnswer) }

// callThrough sends a request once through the forwarding process d.via. If that path no longer works, callThrough
// discards it, so that later calls search for another.
func (e *Endpoint) callThrough(
	ctx context.Context, d *detour, to raft.Peer, service string, body []byte,
) ([]byte, error) {
	reply, err := e.callDirectly(ctx, d.via, forwardService, encodeForward(to.ID, service, body))
	if unanswered(err) && !errors.Is(err, raft.ErrBusy) && (ctx.Err() == nil || e.Silent(d.via)) {
		e.mu.Lock()
		defer e.mu.Unlock()
		if l := e.links[raft.Peer{ID: to.ID, Addr: to.Addr}]; l != nil && l.detour == d {
			l.detour = nil
		}
	}
	return reply, err
}

// ServeDetours makes the endpoint forward requests between processes that can't reach each other directly. The callback
// authorizes each sender. Options.Roster must be set.
func (e *Endpoint) ServeDetours(allow func(from raft.PeerID) error) {
	e.Handle(forwardService, Service{Allow: allow, Serve: e.serveForward, MaxRequests: maxCalls})
}

func (e *Endpoint) serveForward(ctx context.Context, from raft.PeerID, request []byte) ([]byte, error) {
	to, service, body, err := decodeForward(request)
	if err != nil {
		return nil, e.notForwarded(err)
	}
	return e.Forward(ctx, from, to, service, body)
}

// Forward passes another process's request on to its destination, and returns the reply or error unchanged. It
// authorizes the original sender first, because the destination sees only this process as the sender.
func (e *Endpoint) Forward(
	ctx context.Context, from, to raft.PeerID, service string, body []byte,
) ([]byte, error) {
	if err := e.mayForward(from, service); err != nil {
		return nil, e.notForwarded(err)
	}
	peer, err := e.opts.Roster.Find(to)
	if err != nil {
		return nil, e.notForwarded(err)
	}
	// Ping first, because a request sent to a dead peer has an unknown outcome, while an unsent one is safe to retry. A
	// live peer answers pings with ErrUnsupported.
	if _, err := e.callDirectly(ctx, peer, PingService, nil); !errors.Is(err, errors.ErrUnsupported) {
		return nil, e.notForwarded(err)
	}
	if service == PingService {
		return nil, nil
	}
	return e.callDirectly(ctx, peer, service, body)
}

func (e *Endpoint) mayForward(from raft.PeerID, service string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch s := e.services[service]; {
	case service == PingService:
	case s == nil, service == forwardService:
		return fmt.Errorf("the peer does not forward requests for the service %.64q", service)
	case s.Allow != nil:
		return s.Allow(from)
	}
	return nil
}

// notForwarded returns an ErrNotServed for a request that this process could not forward. It includes cause as text
// only, so that errors.Is can't mistake the cause for the outcome of the request itself.
func (e *Endpoint) notForwarded(cause error) error {
	return fmt.Errorf("through process %s: %w: %v", e.opts.ID, ErrNotServed, cause)
}

func encodeForward(to raft.PeerID, service string, body []byte) []byte {
	b := make([]byte, 0, 4+len(to)+len(service)+len(body))
	return append(AppendBytes(AppendBytes(b, string(to)), service), body...)
}

// decodeForward reverses encodeForward. The body shares memory with b.
func decodeForward(b []byte) (to raft.PeerID, service string, body []byte, err error) {
	r := Fields{Rest: b}
	to, service = raft.PeerID(r.Bytes()), string(r.Bytes())
	return to, service, r.Rest, r.Err()
}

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

// When the link to a peer fails, an endpoint asks a few other processes whether they reach that peer. The first that
// does becomes the link's detour, and forwards all requests until the link works again. A request is forwarded only
// once, so it can't loop. The peer sees an ordinary request of the forwarder, and so may run any release.

const (
	// forwardService sends a request on to another process.
	forwardService = "forward"
	// PingService is a name that no service has. Every release rejects it as unsupported, which proves that the process
	// is running.
	PingService = ""
	// maxForwarders is how many processes one search for a detour asks. Any running process can bridge a single cut
	// link, so more than one is needed only if others have just failed.
	maxForwarders = 3
)

// Roster describes the other processes of the cluster. An endpoint holds no lock when it calls these methods.
type Roster interface {
	// Peers returns a new slice of all processes.
	Peers() []raft.Peer
	// Find returns the address of a process, or an error if the process is unknown or seems to be unreachable.
	Find(raft.PeerID) (raft.Peer, error)
	// LegacyForward returns the service and the request with which release 7 forwards a request. ok is false if that
	// release can't forward the request.
	LegacyForward(to raft.PeerID, service string, body []byte) (_ string, _ []byte, ok bool)
}

// detour is a path to a peer through another process.
type detour struct {
	via raft.Peer
	// legacy is true if the forwarder runs release 7, which forwards only some services.
	legacy bool
}

// HasDetour reports whether the link to a peer has failed, and another process forwards the calls to that peer. It
// does not block, but searches in the background, so that a later result is up to date.
func (e *Endpoint) HasDetour(peer raft.Peer) bool {
	d, _ := e.detourTo(peer)
	return d != nil
}

// detourTo returns the detour to a peer. That is nil if the link works, or if no detour is known. If a search is
// running, searched is closed when the search has a result.
func (e *Endpoint) detourTo(peer raft.Peer) (_ *detour, searched <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.links[raft.Peer{ID: peer.ID, Addr: peer.Addr}]
	if l == nil || e.opts.Roster == nil || e.closing || l.trouble() == nil {
		return nil, nil
	}
	if (l.detour == nil || l.detour.legacy) && l.searched == nil && e.now >= l.nextSearchAt {
		l.searched, l.nextSearchAt = make(chan struct{}), e.now+1
		e.spawn(l.search)
	}
	return l.detour, l.searched
}

// awaitDetour is like detourTo, but waits for a running search. The wait is short, because a dead peer is more likely
// than a cut link, and the caller may have other peers to try.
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
	for ; asked > 0 && (best == nil || best.legacy); asked-- {
		if d := <-results; d != nil {
			best = d
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	close(l.searched)
	l.detour, l.searched = best, nil
}

// tryDetour returns the detour through the process via, or nil if the peer does not answer that way.
func (e *Endpoint) tryDetour(ctx context.Context, via, peer raft.Peer) *detour {
	d := &detour{via: via}
	_, err := e.callThrough(ctx, d, peer, PingService, nil)
	if d.legacy = errors.Is(err, errors.ErrUnsupported); d.legacy {
		_, err = e.callThrough(ctx, d, peer, PingService, nil)
	}
	if unanswered(err) {
		return nil
	}
	return d
}

func unanswered(err error) bool { return errors.Is(err, ErrNotServed) || errors.Is(err, ErrNoAnswer) }

var errLegacyDetour = errors.New("the peer answers only through processes of an earlier release: upgrade them")

// callThrough makes one attempt on a detour, and discards the detour if it no longer works.
func (e *Endpoint) callThrough(
	ctx context.Context, d *detour, to raft.Peer, service string, body []byte,
) ([]byte, error) {
	var ok bool
	if !d.legacy {
		service, body = forwardService, encodeForward(to.ID, service, body)
	} else if service, body, ok = e.opts.Roster.LegacyForward(to.ID, service, body); !ok {
		return nil, callError(to, ErrNotServed, errLegacyDetour)
	}
	reply, err := e.callDirectly(ctx, d.via, service, body)
	if unanswered(err) && !errors.Is(err, raft.ErrBusy) && (ctx.Err() == nil || e.Silent(d.via)) {
		e.mu.Lock()
		defer e.mu.Unlock()
		if l := e.links[raft.Peer{ID: to.ID, Addr: to.Addr}]; l != nil && l.detour == d {
			l.detour = nil
		}
	}
	return reply, err
}

// ServeDetours makes the endpoint forward requests for the processes that allow accepts. It needs Options.Roster.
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

// Forward sends the request of the process from on the direct link to the process to, and returns the outcome
// unchanged. The receiver can authorize only this process, so Forward requires that the sender may use the service
// here.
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
	// Ping first, because the peer may have died. A request that was sent to it would fail with an unknown outcome.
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

// notForwarded keeps only the text of the cause, whose sentinels don't describe the request that was to be forwarded.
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

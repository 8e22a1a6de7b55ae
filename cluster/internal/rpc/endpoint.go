// Package rpc lets a process send a request to another process of its cluster, and get the reply.
//
// It needs only the Call method of the members' transport, whose mutual TLS authenticates the sender. But Call alone is
// not enough: its bodies are small, few calls may be in progress, and each is expensive. So each transport call carries
// a batch of frames, and is acknowledged at once. Many small requests share a batch, and a large request spans many.
// Each reply returns when it is ready, in the peer's own batches.
//
// A request is served at most once, even if the transport delivers a batch twice. Acknowledgements don't wait for
// handlers, so they distinguish a frozen peer from a slow request.
//
// The format is in docs/internals/FORMAT.md.
package rpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Group is the name under which an endpoint registers with its transport.
const Group raft.GroupID = "jraft.rpc"

// MaxBytes is the size of the largest request, and of the largest reply.
const MaxBytes = 64 << 20

// Every error of [Endpoint.Call] wraps one of these, unless the service has returned it.
var (
	ErrNotServed = errors.New("the request was not served")
	ErrNoAnswer  = errors.New("no answer, but the request may have been served")
)

// ErrInterrupted is an [ErrNoAnswer] for a request that may have crashed the peer. Either the peer acknowledged the
// request, or the connection broke while carrying it.
var ErrInterrupted = fmt.Errorf("%w", ErrNoAnswer)

// Timeouts are counted in ticks instead of clock time. Ticks stop while this process is suspended, so its peers don't
// all time out when it resumes.
const (
	// patienceTicks is how long a peer may acknowledge nothing before calls to it fail. It is Options.Patience in
	// ticks.
	patienceTicks = 4
	// lostTicks is how long one batch may stay unacknowledged, even if the peer keeps acknowledging other batches.
	lostTicks = 4 * patienceTicks
	// orphanTicks is how long an incoming request keeps running without a keep-alive probe from its caller.
	orphanTicks = 8 * patienceTicks
	// idleTicks is how long a link may go without traffic before it is deleted.
	idleTicks = 60 * patienceTicks
	// tokenTicks is the lifetime of the token that a receiver issues for senders to put in their batches. Tokens expire
	// so that very late duplicates are rejected; see stamp.go.
	tokenTicks = 2 * idleTicks
)

// Options are the settings of an [Endpoint].
type Options struct {
	Transport transport.Transport
	Cluster   string
	ID        raft.PeerID
	// Patience is how long a peer may acknowledge nothing before the calls to it fail. The default is
	// one second.
	Patience time.Duration
	// Errors holds additional sentinel errors that errors.Is recognizes on the caller's side, like those of package
	// raft. The map's keys are part of the wire format.
	Errors map[string]error
	// Roster lets the endpoint relay requests through a third process when a direct link is down. Nil disables
	// relaying.
	Roster Roster
	// Logger gets the panics of handlers. The default is slog.Default().
	Logger *slog.Logger
}

// Endpoint sends and serves the requests of one process. Its methods may be called concurrently.
type Endpoint struct {
	opts   Options
	errors errorCodec
	// panicLog limits how often a handler's panic is logged.
	panicLog rate.Sometimes

	began  time.Time
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // add goroutines only with mu held, and before ctx is canceled

	mu      sync.Mutex
	closing bool
	// leaving is true once Close has begun to send its farewells.
	leaving bool
	now     int // current time, in ticks
	// lastID is the ID of the newest call. It starts at a random value, so that a reply to a call from before a restart
	// matches no new call.
	lastID   uint64
	services map[string]*service
	links    map[raft.Peer]*link
	calls    map[uint64]*call
	requests map[requestKey]*request
	stamps   stamps
	idle     []chan func() // idle worker goroutines; see spawn
}

// New registers an endpoint with the transport.
func New(o Options) (*Endpoint, error) {
	if o.Patience <= 0 {
		o.Patience = time.Second
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	e := &Endpoint{
		opts: o, errors: newErrorCodec(o.Errors), lastID: rand.Uint64(),
		services: map[string]*service{}, links: map[raft.Peer]*link{},
		calls: map[uint64]*call{}, requests: map[requestKey]*request{},
		began: time.Now(), stamps: newStamps(rand.Uint64()), panicLog: rate.Sometimes{Interval: callerr.PanicLogInterval},
	}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	member := transport.Member{Cluster: o.Cluster, Group: Group, ID: o.ID}
	if err := o.Transport.Register(member, receiver{e}); err != nil {
		e.cancel()
		return nil, fmt.Errorf("register for requests of other processes: %w", err)
	}
	e.wg.Go(e.tickLoop)
	return e, nil
}

// Close rejects new requests, and waits a quarter of [Options].Patience for running requests to be answered. It waits as
// long again for its callers to stop sending; see farewell.go. Then it cancels the requests' contexts,
// fails the outgoing calls, and waits for all handlers. The transport stays open.
func (e *Endpoint) Close() {
	e.mu.Lock()
	e.closing = true
	e.linger(func() bool { return len(e.requests) > 0 })
	e.sendFarewells()
	first := e.ctx.Err() == nil
	e.cancel()
	e.stopIdleWorkers()
	for _, l := range e.links {
		l.fail(raft.ErrStopped)
	}
	for _, r := range e.requests {
		e.abandon(r)
	}
	e.mu.Unlock()
	if first {
		e.opts.Transport.Unregister(Group)
	}
	e.wg.Wait()
}

// linger waits while the given condition holds, for at most a quarter of Options.Patience. The caller must hold e.mu,
// which linger releases while it sleeps.
func (e *Endpoint) linger(lasts func() bool) {
	for begun := time.Now(); lasts() && time.Since(begun) < e.opts.Patience/4; {
		e.mu.Unlock()
		time.Sleep(time.Millisecond)
		e.mu.Lock()
	}
}

func (e *Endpoint) tickLoop() {
	for {
		select {
		case <-e.ctx.Done():
			return
		case <-time.After(e.opts.Patience / patienceTicks):
			e.tick()
		}
	}
}

func (e *Endpoint) tick() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.now++
	e.stamps.tick()
	e.stopIdleWorkers()
	for _, r := range e.requests {
		if e.now-r.askedAt > orphanTicks {
			e.abandon(r)
		}
	}
	for _, c := range e.calls {
		c.link.keepAlive(c)
	}
	for peer, l := range e.links {
		l.tick()
		if e.now-l.usedAt > idleTicks {
			delete(e.links, peer)
		}
	}
}

// life returns [Roster.Life], or 0 without a roster. The caller must not hold e.mu.
func (e *Endpoint) life() uint64 {
	if e.opts.Roster == nil {
		return 0
	}
	return e.opts.Roster.Life()
}

// receiver implements the transport's callbacks for an Endpoint.
type receiver struct{ e *Endpoint }

// Receive implements transport.Handler. An endpoint gets no messages.
func (receiver) Receive([]raft.Message) {}

// StreamBroken implements transport.BreakWatcher. The peer is probably down, so new requests are not sent until the
// peer has acknowledged a ping. If it never does, the callers know that their requests were not served.
func (r receiver) StreamBroken(from raft.PeerID) {
	r.e.mu.Lock()
	defer r.e.mu.Unlock()
	for peer, l := range r.e.links {
		if peer.ID == from {
			l.proven = false
			l.ping()
		}
	}
}

// Serve implements transport.Server. It processes a batch, and returns the acknowledgement. If it returns an error, the
// batch has had no effect.
func (r receiver) Serve(_ context.Context, req *transport.Request) ([]byte, func(), error) {
	b, err := decodeBatch(req.Body)
	if err != nil {
		return nil, nil, err
	}
	e, from := r.e, raft.Peer{ID: req.From, Addr: b.addr}
	theirs, _ := b.find(kindLife)
	if own := e.life(); theirs != 0 && own != 0 && theirs != own {
		return nil, nil, errors.New("the address leads to a process of another cluster of the same name")
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ctx.Err() != nil {
		return nil, nil, errors.New("the process is stopping")
	}
	ack := whole(kindToken, e.stamps.token, nil).append(appendHead(nil, ""))
	if e.leaving {
		ack = whole(kindFarewell, 0, nil).append(ack)
	}
	switch err := e.stamps.admit(from.ID, b.frames); {
	case errors.Is(err, errRepeated):
		return ack, nil, nil
	case errors.Is(err, errStale):
		return whole(kindStale, uint64(time.Since(e.began)), nil).append(ack), nil, nil
	case err != nil:
		return nil, nil, err
	}
	back := e.links[from]
	if back == nil {
		// Even a peer that has only pinged needs a farewell. Without room for its link, it gets none.
		back, _ = e.link(from)
	}
	if back != nil && back.recordIncoming() {
		ack = whole(kindOneWay, 0, nil).append(ack)
	}
	for i := range b.frames {
		f := &b.frames[i]
		switch key := (requestKey{from.ID, f.id}); f.kind {
		case kindRequest:
			if err := e.takeRequest(from, f, b.timeoutOf(i)); err != nil {
				ack = whole(kindRefusal, f.id, e.errors.encode(err)).append(ack)
			}
		case kindReply, kindFailure:
			e.takeReply(from.ID, f)
		case kindCancel:
			if r := e.requests[key]; r != nil {
				e.abandon(r)
			}
		case kindFarewell:
			if back != nil {
				back.takeFarewell()
			}
		case kindProbe:
			if !e.takeProbe(key) {
				ack = whole(kindUnknown, f.id, nil).append(ack)
			}
		}
	}
	if _, farewell := b.find(kindFarewell); farewell && back != nil {
		e.linger(back.hasRequestsInFlight)
	}
	return ack, nil, nil
}

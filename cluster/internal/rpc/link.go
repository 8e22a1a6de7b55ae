package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const (
	// window is the maximum number of batches in flight to one peer. It is well below the transport's limit on
	// concurrent calls, which leaves room for the requests of Raft members.
	window = 8
	// partBytes is how much of one body is sent before the next body has its turn.
	partBytes = 16 << 10
	maxLinks  = 4096
	// maxNotes limits how many control frames (keep-alive probes and cancellations) are queued for a peer. Further ones
	// can safely be dropped.
	maxNotes = maxCalls
)

// link sends batches to one peer. Endpoint.mu guards it.
type link struct {
	e      *Endpoint
	peer   raft.Peer
	usedAt int
	// proven is true if the peer has recently acknowledged a batch, at tick provenAt. Requests are sent only while
	// proven is true. So if the peer is already down or rejects this process, callers know
	// that their queued requests were not served.
	proven   bool
	provenAt int
	failure  error // why the link last failed; cleared by an acknowledgement
	oneWay   bool  // the peer has said that it can't reach this process
	heard    int   // number of batches received from the peer

	// leavingUntil is the tick at which the peer's shutdown announcement (kindFarewell) expires.
	leavingUntil int
	// lastBeforeFarewell is the number of the last batch that was sent before that announcement arrived.
	lastBeforeFarewell uint64
	// mayCallUntil is the tick until which the peer may send requests without a ping, because its link is proven.
	mayCallUntil int

	// detour is the path through another process that requests take while the direct link is down. It is nil if no such
	// path is known.
	detour *detour
	// searched is non-nil during a search for a process that can relay requests to the peer. It is closed when the
	// search ends.
	searched chan struct{}
	// nextSearchAt is the earliest tick at which another search for a detour may begin.
	nextSearchAt int

	// stamp is the template for the next batch's header, by which the peer detects duplicates.
	stamp stamp

	pingDue  bool // a batch must be sent, even if it is empty
	notes    []frame
	queues   []*queue
	turn     int // round-robin position in queues
	flights  map[*flight]bool
	starting bool // a goroutine is about to fill a batch
}

// queue holds either the outgoing requests or the outgoing replies of one service.
type queue struct {
	service  []byte
	requests bool
	calls    int // calls in progress
	waiting  []*outgoing
}

// outgoing is a request or a reply that is being sent.
type outgoing struct {
	kind  byte
	id    uint64
	body  []byte
	queue *queue
	of    *request // the request that this reply answers; nil for a request
	// deadline is when the caller of a request gives up, or zero.
	deadline time.Time
	// taken is how many bytes of the body have been put into batches so far.
	taken    int
	allTaken bool
	// inFlight counts the chunks of the body that were sent, but are not acknowledged yet.
	inFlight int
	// refused is true if the peer has rejected a chunk of the body.
	refused bool
	// cutShort is true if the connection broke while a chunk of the body was in flight.
	cutShort bool
	dropped  bool
}

func (o *outgoing) drop()           { o.body, o.dropped = nil, true }
func (o *outgoing) delivered() bool { return o.allTaken && o.inFlight == 0 }

// flight is a batch that is not acknowledged yet.
type flight struct {
	sentAt int
	// heard is the link's count of incoming batches at the time when this batch was sent.
	heard  int
	stamp  stamp
	parts  []*outgoing
	cancel context.CancelFunc
}

func (e *Endpoint) link(to raft.Peer) (*link, error) {
	to = raft.Peer{ID: to.ID, Addr: to.Addr}
	l := e.links[to]
	switch {
	case e.ctx.Err() != nil:
		return nil, raft.ErrStopped
	case l == nil && len(e.links) >= maxLinks:
		return nil, fmt.Errorf("%w: this process already has links to %d peers", raft.ErrBusy, maxLinks)
	case l == nil:
		l = &link{e: e, peer: to, flights: map[*flight]bool{}, stamp: stamp{link: rand.Uint64()}}
		e.links[to] = l
	}
	l.usedAt = e.now
	return l, nil
}

func (l *link) queue(service string, requests bool) *queue {
	for _, q := range l.queues {
		if string(q.service) == service && q.requests == requests {
			return q
		}
	}
	q := &queue{service: []byte(service), requests: requests}
	l.queues = append(l.queues, q)
	return q
}

func (l *link) push(o *outgoing) {
	o.queue.waiting = append(o.queue.waiting, o)
	if !l.proven {
		l.ping()
	}
	l.wake()
}

func (l *link) notify(kind byte, id uint64) {
	if len(l.notes) < maxNotes {
		l.notes = append(l.notes, whole(kind, id, nil))
		l.wake()
	}
}

// ping ensures that a batch is in flight, so that the peer has to send an acknowledgement.
func (l *link) ping() {
	if len(l.flights) == 0 {
		l.pingDue = true
		l.wake()
	}
}

// recordIncoming counts a batch from the peer. If the last send to the peer failed, it retries with a ping and returns
// true.
func (l *link) recordIncoming() (failed bool) {
	l.heard++
	l.mayCallUntil = l.e.now + 3*patienceTicks
	l.oneWay = false
	if l.failure != nil {
		l.usedAt = l.e.now
		l.ping()
	}
	return l.failure != nil
}

// leaving reports whether the peer has recently announced that it is shutting down. A peer sends its pending replies
// before it makes that announcement.
func (l *link) leaving() bool { return l.e.now < l.leavingUntil }

// keepAlive is called at each tick for a call in progress. It keeps the peer from canceling the request, and detects a
// dead peer or a lost reply.
func (l *link) keepAlive(c *call) {
	l.usedAt = l.e.now
	age := l.e.now - c.beganAt
	if age%patienceTicks == 2 && c.delivered() {
		l.notify(kindProbe, c.id)
	}
	if age >= 2 {
		l.ping()
	}
}

func (l *link) tick() {
	now := l.e.now
	for f := range l.flights {
		if now-max(f.sentAt, l.provenAt) > patienceTicks || now-f.sentAt > lostTicks {
			l.fail(fmt.Errorf("%w: the peer has not answered for %v", transport.ErrUnreachable,
				l.e.opts.Patience))
			return
		}
	}
	// If this link is used for requests, ping it when idle, to detect a dead peer before the next request.
	calling := slices.ContainsFunc(l.queues, func(q *queue) bool { return q.requests })
	if calling && l.proven && now-l.provenAt >= patienceTicks {
		l.ping()
	}
}

func (l *link) sending() bool { return len(l.notes) > 0 || len(l.flights) > 0 }

// fail aborts all calls, replies and batches on the link, as if a connection had broken.
func (l *link) fail(cause error) {
	e := l.e
	for _, c := range e.calls {
		if c.link == l {
			e.failCall(c, cause)
		}
	}
	for _, r := range e.requests {
		if r.reply.of != nil && r.from == l.peer {
			e.abandon(r)
		}
	}
	for f := range l.flights {
		f.cancel()
	}
	clear(l.flights)
	l.mayCallUntil = 0
	l.proven, l.failure, l.pingDue, l.notes, l.queues = false, cause, false, nil, nil
}

func (l *link) ready(q *queue) bool { return len(q.waiting) > 0 && (l.proven || !q.requests) }

func (l *link) hasWork() bool {
	for _, q := range l.queues {
		if l.ready(q) {
			return true
		}
	}
	return l.pingDue || len(l.notes) > 0
}

func (l *link) canSend() bool {
	return !l.starting && len(l.flights) < window && l.hasWork() && l.e.ctx.Err() == nil
}

func (l *link) wake() {
	if l.canSend() {
		l.starting = true
		l.e.spawn(l.send)
	}
}

var buffers = sync.Pool{New: func() any { return new([transport.MaxRequestBytes]byte) }}

func (l *link) send() {
	e := l.e
	buffer := buffers.Get().(*[transport.MaxRequestBytes]byte)
	defer buffers.Put(buffer)
	for again := true; again; {
		runtime.Gosched() // let runnable callers add their requests to this batch
		ctx, cancel := context.WithCancel(context.Background())
		f, life := &flight{cancel: cancel}, e.life()
		e.mu.Lock()
		l.starting = false
		if !l.canSend() {
			e.mu.Unlock()
			cancel()
			return
		}
		f.sentAt, f.heard, f.stamp = e.now, l.heard, l.nextStamp()
		l.flights[f] = true
		head := appendHead(buffer[:0], e.opts.Transport.Addr())
		body := f.stamp.append(head)
		if life != 0 {
			body = whole(kindLife, life, nil).append(body)
		}
		body = l.fill(f, body)
		l.wake()
		e.mu.Unlock()

		began := time.Now()
		ack, err := l.transmit(ctx, body)
		if uptime, stale := ack.find(kindStale); stale && time.Since(began) <= time.Duration(uptime) {
			// The peer rejected the batch's deduplication token as outdated, so resend with the new token. This can't
			// run a request twice: the peer has not restarted since the first attempt, so it remembers which batches it
			// served.
			renewed := f.stamp
			renewed.token, _ = ack.find(kindToken)
			// Overwrite the batch's header in place. This changes body, which shares its buffer with head.
			renewed.append(head)
			ack, err = l.transmit(ctx, body)
		}
		if _, stale := ack.find(kindStale); stale {
			err = errForgotten
		}
		cancel()

		e.mu.Lock()
		if l.flights[f] {
			l.finishFlight(f, ack, err)
		}
		again = l.canSend()
		if again {
			l.starting = true
		}
		e.mu.Unlock()
	}
}

// nextStamp returns the header by which the peer detects duplicates of a new batch. It has the next batch number, and a
// free slot of the send window.
func (l *link) nextStamp() stamp {
	var used [window]bool
	for f := range l.flights {
		used[f.stamp.slot] = true
	}
	l.stamp.slot = byte(slices.Index(used[:], false))
	l.stamp.number++
	return l.stamp
}

// fill appends frames to a batch, in round-robin order among the queues, and among the bodies in each queue.
func (l *link) fill(f *flight, b []byte) []byte {
	// Leave room for the headers of a part and of its timeout.
	room := func() int { return transport.MaxRequestBytes - 2*frameOverhead - len(b) }
	l.pingDue = false
	for ; len(l.notes) > 0 && room() > 0; l.notes = l.notes[1:] {
		b = l.notes[0].append(b)
	}
	for idle := 0; idle < len(l.queues) && room() > 0; idle++ {
		l.turn = (l.turn + 1) % len(l.queues)
		q := l.queues[l.turn]
		if !l.ready(q) {
			continue
		}
		o := q.waiting[0]
		q.waiting[0], q.waiting, idle = nil, q.waiting[1:], -1
		if o.dropped {
			continue
		}
		part := frame{kind: o.kind, id: o.id, total: len(o.body), offset: o.taken}
		if q.requests {
			part.service = q.service
		}
		o.taken += min(len(o.body)-o.taken, partBytes, room())
		part.data = o.body[part.offset:o.taken]
		if !o.deadline.IsZero() {
			b = whole(kindTimeout, uint64(max(time.Until(o.deadline), 1)), nil).append(b)
		}
		b = part.append(b)
		o.inFlight++
		f.parts = append(f.parts, o)
		o.allTaken = o.taken == len(o.body)
		if !o.allTaken {
			q.waiting = append(q.waiting, o)
		}
	}
	return b
}

// awaitRoster returns the error of [Roster.Check], if that lasts for a tick. The roster of a process that has just started or
// joined objects for a moment, and the link must not count as failed then.
func (l *link) awaitRoster(ctx context.Context) error {
	o := &l.e.opts
	if o.Roster == nil {
		return nil
	}
	for pause := time.Millisecond; ; pause *= 2 {
		err := o.Roster.Check(l.peer)
		if err == nil || 2*pause > o.Patience/patienceTicks {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}

// transmit sends a batch, and returns its acknowledgement.
func (l *link) transmit(ctx context.Context, body []byte) (batch, error) {
	o := &l.e.opts
	if err := l.awaitRoster(ctx); err != nil {
		return batch{}, err
	}
	r := transport.Request{Cluster: o.Cluster, Group: Group, From: o.ID, To: l.peer.ID,
		Kind: transport.AdminRequest, Body: body}
	for pause := 100 * time.Microsecond; ; pause = min(2*pause, o.Patience/16) {
		ack, err := o.Transport.Call(ctx, l.peer.Addr, &r)
		if err == nil {
			return decodeBatch(ack)
		}
		if !errors.Is(err, raft.ErrBusy) { // after ErrBusy the peer has not seen the batch, so retry
			return batch{}, err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return batch{}, err
		}
	}
}

// finishFlight handles the acknowledgement or the failure of a batch.
func (l *link) finishFlight(f *flight, ack batch, err error) {
	e := l.e
	if err != nil {
		absent := errors.Is(err, transport.ErrNoMember)
		if absent {
			err = fmt.Errorf("the peer accepts no requests: it is starting or stopping, or is not part of a cluster: %w", err)
		}
		// Trust a rejection only from a peer that has announced its shutdown. Any other peer may have served the batch,
		// restarted, and then rejected a duplicate.
		refused := l.leaving() && (absent || errors.Is(err, transport.ErrServe))
		for _, o := range f.parts {
			o.refused = o.refused || refused
		}
		// Mark the messages that may have crashed the peer; see ErrInterrupted. After a broken connection, these are
		// all messages in flight. After any other error, such as a failed dial, they are the messages of earlier
		// batches. An unmarked message may still have reached the peer.
		broken := errors.Is(err, io.ErrUnexpectedEOF)
		for other := range l.flights {
			for _, o := range other.parts {
				o.cutShort = o.cutShort || broken || other.stamp.number < f.stamp.number
			}
		}
		l.fail(err)
		return
	}
	delete(l.flights, f)
	l.proven, l.provenAt, l.failure = true, e.now, nil
	l.stamp.token, _ = ack.find(kindToken)
	_, oneWay := ack.find(kindOneWay)
	l.oneWay = oneWay && l.heard == f.heard
	if !l.oneWay {
		l.detour = nil
	}
	for _, o := range f.parts {
		o.inFlight--
		if o.of != nil && o.delivered() {
			e.abandon(o.of)
		}
	}
	for i := range ack.frames {
		e.takeAck(l.peer.ID, &ack.frames[i])
	}
	if _, farewell := ack.find(kindFarewell); farewell {
		l.takeFarewell()
	} else if f.stamp.number <= l.lastBeforeFarewell {
		// The farewell has overtaken this acknowledgement.
		l.proven = false
		l.ping()
	}
}

package mesh

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// outbound is an outgoing connection to a peer, with the single message stream that it carries.
type outbound struct {
	l        *lane
	stream   OutStream
	peer     identity
	expires  time.Time       // when the first of the two ends' certificates expires
	ctx      context.Context // canceled with the cause when the stream ends
	cancel   context.CancelCauseFunc
	watchdog watchdog
	reached  reached
	// socket is the remote address of the connection. It is nil unless that is a TCP connection.
	socket atomic.Pointer[net.TCPAddr]
	// expected lists the members for which the handshake or the last ping has asked. Only lane.run's goroutine uses it
	// once the stream is open.
	expected []remoteMember
	// answers points to the latest introductions from the receiver.
	answers atomic.Pointer[[]introduction]
	// recheck is when to replace the connection, so that a handshake shows which certificates callbacks choose by then.
	recheck time.Time
	// retired is closed when the peer's server has asked for a new connection.
	retired chan struct{}
	// wg tracks the goroutines that run outbound.receive, outbound.watch and outbound.awaitRetirement.
	wg sync.WaitGroup

	// The following fields are guarded by the mutex l.writing.
	used       bool // the stream has carried a message since the last ping
	unfinished bool // TrySend has written only part of a frame
	// compressor is nil unless both ends have agreed on compression. Only streams that carry log entries and commands
	// use it.
	compressor *frameCompressor
}

// connect dials the peer, and starts the goroutines that read its pongs and detect when it stops answering.
func (l *lane) connect(ctx context.Context) (*outbound, error) {
	s, err := l.dial(ctx)
	if err != nil {
		return nil, err
	}
	l.peer.counters.open.Add(1)
	s.watchdog.heard = time.Now()
	s.wg.Go(s.receive)
	s.wg.Go(s.watch)
	if stream, ok := s.stream.(RetiringStream); ok {
		s.wg.Go(func() { s.awaitRetirement(stream) })
	}
	return s, nil
}

// awaitRetirement closes s.retired when the server asks for a new connection. It ignores a server that asks at once,
// such as a proxy that allows one stream for each connection, because a new connection would fare no better.
func (s *outbound) awaitRetirement(stream RetiringStream) {
	opened := time.Now()
	if stream.AwaitRetirement(s.ctx) && time.Since(opened) >= renewPause {
		close(s.retired)
	}
}

// dial makes a connection and completes the handshake of its stream.
func (l *lane) dial(ctx context.Context) (*outbound, error) {
	s := &outbound{l: l, retired: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	timeout := time.AfterFunc(l.t.o.Times.Connect, func() { s.cancel(ErrConnectTime) })
	defer timeout.Stop()
	err := s.open()
	if err == nil && !timeout.Stop() {
		err = ErrConnectTime
	}
	if err != nil {
		if ctx.Err() == nil {
			l.peer.avoid(s.socket.Load())
		}
		err = stopCause(s.ctx, err)
		s.cancel(nil)
		if s.stream != nil {
			s.stream.Close()
		}
		return nil, err
	}
	return s, nil
}

// receive reads pongs until the stream ends.
func (s *outbound) receive() {
	for {
		f := Incoming{MaxMessageBytes: s.l.t.o.MaxMessageBytes}
		if err := s.stream.Receive(&f); err != nil {
			s.cancel(err)
			return
		}
		if f.hasIntroductions() {
			s.answers.Store(new(f.introductions))
		}
		s.onPong(f.Flags&flagPartial != 0)
	}
}

// close closes the connection. Messages in flight may be lost.
func (s *outbound) close() {
	s.cancel(nil)
	s.wg.Wait()
	s.l.peer.counters.open.Add(-1)
	s.stream.Close()
}

// drain closes the connection once the peer has received everything, or has stopped answering.
func (s *outbound) drain() {
	if s.stream.CloseSend() == nil {
		<-s.ctx.Done()
	}
	s.close()
}

// open opens the stream, verifies the peer's handshake, and negotiates compression.
func (s *outbound) open() error {
	t := s.l.t
	cluster, ok := t.registry.Cluster()
	if !ok {
		return ErrNoCluster
	}
	hello := t.newHello(cluster)
	hello.set(keyLane, s.l.name)
	var introductions string
	s.expected, introductions = s.l.peer.expectedMembers()
	hello.set(keyMembers, introductions)
	stream, g, err := t.carrier.OpenStream(s.ctx, s.l.peer.routeNoting(&s.socket, true), hello)
	if err != nil {
		return err
	}
	s.stream, s.reached = stream, reachedBy(g.Header)
	if addr := s.socket.Load(); addr != nil {
		s.reached.socket = addr.String()
	}
	s.answers.Store(new(parseIntroductions(single(g.Header, keyMembers))))
	if err := verifyHello(g.Header, cluster); err != nil {
		return err
	}
	if err := s.l.peer.source.check(g.Header, s.l.peer.addr, s.socket.Load()); err != nil {
		return err
	}
	s.peer, err = t.o.identify(g.TLS, cluster)
	s.expires, s.recheck = firstExpiry(g.Header, &s.peer), t.nextRecheck(g.Header)
	if s.l.name == laneBulk && t.o.compressesWith(g.Header) {
		s.compressor = newFrameCompressor()
	}
	return err
}

// renewal dials a replacement for a connection whose certificate is about to expire, whose server has asked for a new
// connection, or that has reached the wrong process. Messages keep using the old connection meanwhile.
type renewal struct {
	l *lane
	// expires is when the connection that is being replaced may end.
	expires time.Time
	// due fires when it is time to dial a new connection, before the old one's certificate expires.
	due *time.Timer
	// longestDelay is the first delay of due. No later attempt waits longer.
	longestDelay time.Duration
	// made receives the new connection, or nil if dialing failed. The channel itself is nil except while dialing.
	made   chan *outbound
	cancel context.CancelFunc
}

func (l *lane) newRenewal(s *outbound) *renewal {
	delay := min(renewalDelay(s.expires), max(time.Until(s.recheck), renewPause))
	return &renewal{l: l, expires: s.expires, due: time.NewTimer(delay), longestDelay: delay}
}

// hurry makes the replacement due at once, and after each failure as soon as renewPause allows. A server that has asked
// for a new connection does not say when it will close the old one.
func (r *renewal) hurry() {
	r.expires = time.Now()
	if r.made == nil {
		r.due.Reset(0)
	}
}

// start dials the replacement connection in the background, and delivers the result on the channel r.made. The
// connection lasts until ctx ends.
func (r *renewal) start(ctx context.Context) {
	ctx, r.cancel = context.WithCancel(ctx)
	made := make(chan *outbound, 1)
	if r.l.t.Spawn(func() {
		s, err := r.l.connect(ctx)
		if err != nil && ctx.Err() == nil {
			r.l.peer.counters.fail(err)
		}
		made <- s
	}) {
		r.made = made
	}
}

// failed handles a failure to dial the replacement connection. It schedules a retry before the current connection
// ends.
func (r *renewal) failed() {
	r.cancel()
	r.made = nil
	r.due.Reset(min(renewalDelay(r.expires), r.longestDelay))
}

func (r *renewal) stop() {
	r.due.Stop()
	if r.made != nil {
		r.cancel()
		if s := <-r.made; s != nil {
			s.close()
		}
	}
}

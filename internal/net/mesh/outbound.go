package mesh

import (
	"context"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
)

// outbound is a connection to a peer, with the stream that a lane sends over.
type outbound struct {
	l        *lane
	stream   OutStream
	peer     identity
	expires  time.Time       // when the first of the two ends' certificates expires
	ctx      context.Context // canceled with the cause when the stream ends
	cancel   context.CancelCauseFunc
	revision envelope.Revision // the newest protocol revision that both ends understand
	watchdog watchdog
	wg       sync.WaitGroup // counts the goroutines receive and watch

	// lane.writing guards the following fields.
	used       bool // the stream has carried a message since the last ping
	unfinished bool // TrySend has written only part of a frame
	// compressor is nil unless this is a bulk stream whose ends have agreed on compression.
	compressor *frameCompressor
}

// connect makes a connection and starts the stream.
func (l *lane) connect(ctx context.Context) (*outbound, error) {
	s, err := l.dial(ctx)
	if err != nil {
		return nil, err
	}
	l.peer.counters.open.Add(1)
	s.watchdog.heard = time.Now()
	s.wg.Go(s.receive)
	s.wg.Go(s.watch)
	return s, nil
}

// dial makes a connection and completes the handshake of its stream.
func (l *lane) dial(ctx context.Context) (*outbound, error) {
	s := &outbound{l: l}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	timeout := time.AfterFunc(l.t.o.Times.Connect, func() { s.cancel(ErrConnectTime) })
	defer timeout.Stop()
	err := s.open()
	if err == nil && !timeout.Stop() {
		err = ErrConnectTime
	}
	if err != nil {
		err = stopCause(s.ctx, err)
		s.cancel(nil)
		if s.stream != nil {
			s.stream.Close()
		}
		return nil, err
	}
	return s, nil
}

// prepare adapts a frame to the protocol revision of this connection's peer. The peer may have been restarted with an
// older release, which the local members learn only from its next message.
func (s *outbound) prepare(f *Outgoing) {
	for i := range f.Msgs {
		e := &f.Msgs[i].Envelope
		e.Revision = min(e.Revision, s.revision)
	}
	if f.Bytes > LargeBytes {
		s.watchdog.addReceivers(f.Msgs)
	}
	if f.Whole = s.revision == envelope.Revision0; f.Whole {
		s.watchdog.sendWhole(f)
	}
}

// receive reads pongs until the stream ends.
func (s *outbound) receive() {
	for {
		f := Incoming{MaxMessageBytes: s.l.t.o.MaxMessageBytes}
		if err := s.stream.Receive(&f); err != nil {
			s.cancel(err)
			return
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

// open starts the stream and completes the handshake.
func (s *outbound) open() error {
	t := s.l.t
	cluster, ok := t.registry.Cluster()
	if !ok {
		return ErrNoCluster
	}
	hello := t.newHello(cluster)
	hello.set(keyLane, s.l.name)
	stream, g, err := t.carrier.OpenStream(s.ctx, s.l.peer.route(), hello)
	if err != nil {
		return err
	}
	s.stream = stream
	if err := verifyHello(g.Header, cluster); err != nil {
		return err
	}
	if err := s.l.peer.source.check(g.Header, s.l.peer.addr); err != nil {
		return err
	}
	s.peer, err = t.o.identify(g.TLS, cluster)
	s.revision = min(revisionOf(g.Header), t.o.revision)
	s.expires = firstExpiry(g.Header, &s.peer)
	if s.l.name == laneBulk && t.o.compressesWith(g.Header) {
		s.compressor = newFrameCompressor()
	}
	return err
}

// renewal establishes a replacement connection before a certificate expires, while the lane still uses the old
// connection.
type renewal struct {
	l       *lane
	expires time.Time   // when the old connection expires
	due     *time.Timer // fires when it is time to dial the replacement
	// made receives the new connection, or nil if dialing failed. The channel itself is nil except while dialing.
	made   chan *outbound
	cancel context.CancelFunc
}

func (l *lane) newRenewal(expires time.Time) *renewal {
	return &renewal{l: l, expires: expires, due: time.NewTimer(renewalDelay(expires))}
}

// start makes a connection, which lasts until ctx ends, and sends it to r.made.
func (r *renewal) start(ctx context.Context) {
	ctx, r.cancel = context.WithCancel(ctx)
	made := make(chan *outbound, 1)
	if r.l.t.Spawn(func() {
		s, err := r.l.connect(ctx)
		if err != nil {
			r.l.peer.counters.fail(err)
		}
		made <- s
	}) {
		r.made = made
	}
}

// failed schedules another attempt before the old connection expires.
func (r *renewal) failed() {
	r.cancel()
	r.made = nil
	r.due.Reset(renewalDelay(r.expires))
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

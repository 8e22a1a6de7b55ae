package grpctransport

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
)

// outbound is a connection to a peer, with the stream that a lane sends over.
type outbound struct {
	l        *lane
	cc       *grpc.ClientConn
	stream   grpc.ClientStream
	peer     identity
	expires  time.Time       // when the first of the two certificates does
	ctx      context.Context // ends with the stream, with the cause
	cancel   context.CancelCauseFunc
	revision envelope.Revision // the newest that both ends understand
	watchdog watchdog
	wg       sync.WaitGroup // receive and watch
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
	cc, err := l.peer.dial()
	if err != nil {
		return nil, err
	}
	s := &outbound{l: l, cc: cc}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	timeout := time.AfterFunc(l.t.o.times.connect, func() { s.cancel(errConnectTime) })
	defer timeout.Stop()
	if err = s.open(); err == nil && !timeout.Stop() {
		err = errConnectTime
	}
	if err != nil {
		err = stopCause(s.ctx, err)
		s.cancel(nil)
		_ = cc.Close()
		return nil, err
	}
	return s, nil
}

// send sends a frame in a form that the peer understands. Its process may have been replaced by an
// older release, which the members here learn only from its next message.
func (s *outbound) send(f *outgoing) error {
	for i := range f.msgs {
		e := &f.msgs[i].Envelope
		e.Revision = min(e.Revision, s.revision)
	}
	large := f.bytes > pieceBytes
	if large {
		s.watchdog.addReceivers(f.msgs)
	}
	switch {
	case s.revision == envelope.Revision0:
		s.watchdog.sendWhole(f)
	case large:
		return sendPieces(s.stream, f)
	}
	return s.stream.SendMsg(f)
}

// receive reads pongs until the stream ends.
func (s *outbound) receive() {
	for {
		f := incoming{maxMessageBytes: s.l.t.o.maxMessageBytes}
		if err := s.stream.RecvMsg(&f); err != nil {
			s.cancel(decodeRefusal(err, s.stream.Trailer()))
			return
		}
		s.onPong(f.flags&flagPartial != 0)
	}
}

// close closes the connection. Messages in flight may be lost.
func (s *outbound) close() {
	s.cancel(nil)
	s.wg.Wait()
	s.l.peer.counters.open.Add(-1)
	_ = s.cc.Close()
}

// drain closes the connection once the peer has received everything, or has fallen silent.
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
		return errNoMember
	}
	hello := newHello(cluster, t.Addr())
	hello.Set(keyLane, s.l.name)
	ctx := metadata.NewOutgoingContext(s.ctx, hello)
	stream, err := s.cc.NewStream(ctx, &streamDesc, streamMethod, callCodec(),
		grpc.WaitForReady(false),
		grpc.MaxCallRecvMsgSize(maxFrameBytes(t.o.maxMessageBytes)))
	if err != nil {
		return err
	}
	s.stream = stream
	header, err := stream.Header()
	if err != nil {
		return err
	}
	if len(header.Get(keyVersion)) == 0 { // refused: the status has the reason
		var f incoming
		if err = stream.RecvMsg(&f); err == nil {
			err = fmt.Errorf("%w: the peer did not answer the handshake", raft.ErrCorrupt)
		}
		return decodeRefusal(err, stream.Trailer())
	}
	if err := verifyHello(header, cluster); err != nil {
		return err
	}
	s.peer, err = t.o.identify(stream.Context(), cluster)
	s.revision = min(revisionOf(header), t.o.revision)
	s.expires = firstExpiry(header, &s.peer)
	return err
}

// renewal makes a new connection while the lane still uses the old one.
type renewal struct {
	l       *lane
	expires time.Time      // of the old connection
	due     *time.Timer    // when to make the new one
	made    chan *outbound // nil unless one is being made; receives it, or nil if that failed
	cancel  context.CancelFunc
}

func (l *lane) newRenewal(expires time.Time) *renewal {
	return &renewal{l: l, expires: expires, due: time.NewTimer(renewalDelay(expires))}
}

// start makes a connection, which lasts until ctx ends, and sends it to r.made.
func (r *renewal) start(ctx context.Context) {
	ctx, r.cancel = context.WithCancel(ctx)
	made := make(chan *outbound, 1)
	if r.l.t.spawn(func() {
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

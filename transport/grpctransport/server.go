package grpctransport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/raft"
)

// The names on the wire.
const (
	serviceName  = "jraft.Transport"
	streamName   = "Stream"
	streamMethod = "/" + serviceName + "/" + streamName
	callName     = "Fetch"
	callMethod   = "/" + serviceName + "/" + callName

	keyLane     = "jraft-lane"
	laneControl = "control"
	laneBulk    = "bulk"

	maxSenders = 64 // ids remembered per stream
)

var streamDesc = grpc.StreamDesc{StreamName: streamName, ClientStreams: true, ServerStreams: true}

func (t *Transport) serviceDesc() *grpc.ServiceDesc {
	d := streamDesc
	d.Handler = func(_ any, stream grpc.ServerStream) error { return t.serve(stream) }
	f := grpc.StreamDesc{StreamName: callName, ServerStreams: true,
		Handler: func(_ any, stream grpc.ServerStream) error { return t.serveCall(stream) }}
	return &grpc.ServiceDesc{ServiceName: serviceName, Streams: []grpc.StreamDesc{d, f}}
}

// inbound is a stream that a peer sends over.
type inbound struct {
	t      *Transport
	stream grpc.ServerStream
	remote
	lane     string
	counters *counters
	pingTime *time.Timer // ends the stream when nothing arrives
	pongedAt time.Time
	warned   bool
	senders  map[raft.PeerID]raft.GroupID // who sent over it; only for the receiving goroutine
}

// serve receives messages until the stream ends or falls silent, or the transport is closed.
func (t *Transport) serve(stream grpc.ServerStream) error {
	in, err := t.accept(stream)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	in.pingTime = time.NewTimer(t.o.times.orphan)
	defer in.pingTime.Stop()
	// The goroutine ends a little after this function: gRPC has to end its RecvMsg first. Close waits
	// for it.
	if !t.spawn(func() { done <- in.receive() }) {
		return status.Error(codes.Unavailable, "the peer is shutting down")
	}
	expired := time.NewTimer(in.remaining())
	defer expired.Stop()
	select {
	case err := <-done:
		return err
	case <-in.pingTime.C:
		return status.Error(codes.DeadlineExceeded, "no ping arrived on this stream")
	case <-expired.C:
		return refuse(stream.Context(), fmt.Errorf("%w: the certificate has expired", errIdentity))
	case <-t.serving.Done():
		return status.Error(codes.Unavailable, "the peer is shutting down")
	}
}

// accept does the receiving side of a stream's handshake.
func (t *Transport) accept(stream grpc.ServerStream) (*inbound, error) {
	if err := t.checkServer(stream); err != nil {
		return nil, err
	}
	r, err := t.authenticate(stream.Context())
	if err != nil {
		return nil, err
	}
	in := &inbound{t: t, stream: stream, remote: r, lane: single(r.md, keyLane),
		counters: new(counters), senders: make(map[raft.PeerID]raft.GroupID)}
	if r.peer != nil { // otherwise there is no address to count the messages under
		in.counters = &r.peer.counters
	}
	header := setExpiry(newHello(r.cluster, ""), &r.identity)
	header.Set(keyRevision, strconv.Itoa(int(t.o.revision)))
	return in, stream.SendHeader(header)
}

// remote is the authenticated process at the other end of a stream or call.
type remote struct {
	identity
	cluster string
	md      metadata.MD
	conn    *inboundConn // nil with WithServer
	peer    *peer        // for the address that it names as its own; may be nil
}

// authenticate checks the peer's certificate, and then the headers of its handshake.
func (t *Transport) authenticate(ctx context.Context) (r remote, err error) {
	cluster, ok := t.registry.Cluster()
	if !ok {
		return remote{}, status.Error(codes.Unavailable, errNoMember.Error())
	}
	r.cluster = cluster
	r.md, _ = metadata.FromIncomingContext(ctx)
	if r.identity, err = t.o.identify(ctx, cluster); err == nil {
		err = verifyHello(r.md, cluster)
	}
	if err != nil {
		t.countRefusal(err)
		return remote{}, refuse(ctx, err)
	}
	r.conn = t.connections.of(ctx)
	r.conn.setMember(t.o.maxPendingBytes())
	if addr := single(r.md, keyAddr); addr != "" && len(addr) <= maxAddrBytes {
		if r.peer = t.peer(addr); r.peer != nil {
			r.peer.retryNow() // it is up
		}
	}
	return r, nil
}

// refuse returns the status for an error, and sets the trailer from which the peer knows the error.
func refuse(ctx context.Context, cause error) error {
	trailer, err := encodeRefusal(cause)
	if failed := grpc.SetTrailer(ctx, trailer); failed != nil {
		return failed
	}
	return err
}

// countRefusal counts a refused stream or call, and logs the first one for each reason.
func (t *Transport) countRefusal(err error) {
	t.refused.Add(1)
	t.mu.Lock()
	reason := status.Code(err)
	logged := t.loggedRefusals[reason]
	t.loggedRefusals[reason] = true
	t.mu.Unlock()
	if !logged {
		t.o.logger.Warn("grpctransport: refused a peer; further refusals for this reason are counted "+
			"in Stats", "error", err)
	}
}

func (in *inbound) receive() error {
	f := assembly{incoming: incoming{maxMessageBytes: in.t.o.maxMessageBytes,
		registry: &in.t.registry}}
	defer f.free()
	finished := false
	defer func() { in.onEnd(finished) }()
	for {
		clear(f.msgs)
		f.msgs, f.unknown, f.malformed = f.msgs[:0], 0, 0
		err := in.stream.RecvMsg(&f)
		if errors.Is(err, io.EOF) {
			finished = true
			return nil
		}
		if err != nil {
			return fmt.Errorf("grpctransport: receive: %w", err)
		}
		if !f.isPartial() {
			in.conn.consumed(f.bytes)
			in.deliver(&f.incoming)
		}
		if err := in.confirm(&f); err != nil {
			return err
		}
	}
}

// confirm answers a ping. On a slow link pings wait behind data, so data gets a pong, too, a few
// times between two pings.
func (in *inbound) confirm(f *assembly) error {
	o := &in.t.o
	unasked := o.revision > envelope.Revision0 && in.lane == laneBulk &&
		time.Since(in.pongedAt) >= o.times.ping/4
	if f.flags&flagPing == 0 && !unasked {
		return nil
	}
	in.pongedAt = time.Now()
	in.pingTime.Reset(o.times.orphan)
	pong := outgoing{flags: flagPong}
	if f.isPartial() {
		pong.flags |= flagPartial
	}
	return in.stream.SendMsg(&pong)
}

// deliver hands the messages of a frame to the members here, except those whose sender the peer's
// certificate does not name.
func (in *inbound) deliver(f *incoming) {
	msgs, refused := f.msgs, f.malformed
	if in.ids != nil {
		msgs = f.msgs[:0]
		for _, m := range f.msgs {
			if in.allows(m.From) {
				msgs = append(msgs, m)
			}
		}
		if forged := len(f.msgs) - len(msgs); forged > 0 {
			refused += forged
			f.malformedErr = fmt.Errorf("%w: it does not name the sender", errIdentity)
		}
	}
	for i := range msgs {
		in.addSender(msgs[i].Group, msgs[i].From)
	}
	misaddressed := in.t.registry.Deliver(msgs)
	in.counters.received.Add(uint64(len(msgs) - misaddressed))
	in.counters.receivedBytes.Add(uint64(f.bytes))
	in.counters.refused.Add(uint64(refused + misaddressed + f.unknown))
	if refused > 0 && !in.warned {
		in.warned = true
		in.t.o.logger.Warn("grpctransport: refused a message; further ones on this stream are counted "+
			"in Stats", "error", f.malformedErr)
	}
}

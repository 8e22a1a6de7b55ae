package tcptransport

import (
	"bytes"
	"context"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/sockets"
)

func (c carrier) OpenStream(ctx context.Context, to mesh.Route, hello mesh.Header) (
	mesh.OutStream, mesh.Greeting, error) {
	d, err := c.dial(ctx, to, hello)
	if err != nil {
		return nil, mesh.Greeting{}, err
	}
	if d.spool != nil {
		d.spool.holds = true
	}
	s := &outStream{dialed: d}
	if tryWrite := sockets.NonBlockingWriter(d.socket); tryWrite != nil {
		return &eagerStream{s, tryWrite}, d.greeting, nil
	}
	return s, d.greeting, nil
}

// outStream implements [mesh.OutStream], the sending end of a message stream.
type outStream struct {
	*dialed
	rest []byte // the bytes that TrySend could not write
	err  error  // the first write error, after which nothing more is written
}

func encodeFrame(f *mesh.Outgoing) *[]byte {
	b := emptyBuffer(headBytes + mesh.FrameHeadBytes + f.Bytes)
	*b = appendFrame(*b, f)
	return b
}

func (s *outStream) Send(f *mesh.Outgoing) error {
	b := encodeFrame(f)
	defer buffers.Put(b)
	return s.send(*b)
}

func (s *outStream) CloseSend() error { return s.send(appendRecord(nil, kindEnd, 0, nil)) }

func (s *outStream) send(record []byte) error {
	s.write(s.rest)
	s.rest = nil
	s.seal(record, s.write)
	return s.err
}

func (s *outStream) write(b []byte) {
	if len(b) > 0 && s.err == nil {
		_, s.err = s.socket.Write(b)
	}
}

// seal encrypts a record if the stream uses TLS, and passes the resulting bytes to the function write.
func (s *outStream) seal(record []byte, write func([]byte)) {
	if s.spool == nil {
		write(record)
		return
	}
	for len(record) > 0 && s.err == nil {
		n := min(len(record), sealBytes)
		if _, s.err = s.w.Write(record[:n]); s.err == nil {
			sealed := s.spool.take()
			write(*sealed)
			buffers.Put(sealed)
		}
		record = record[n:]
	}
}

func (s *outStream) Receive(f *mesh.Incoming) error {
	frame, err := s.r.expect(kindFrame)
	if err != nil {
		return err
	}
	return f.Decode(bytes.NewReader(frame), len(frame))
}

// eagerStream is an outStream that can also send without blocking. It implements [mesh.EagerStream].
type eagerStream struct {
	*outStream
	tryWrite func([]byte) int
}

func (s *eagerStream) TrySend(f *mesh.Outgoing) bool {
	record := encodeFrame(f)
	defer buffers.Put(record)
	s.seal(*record, func(b []byte) {
		if len(s.rest) == 0 {
			b = b[s.tryWrite(b):]
		}
		s.rest = append(s.rest, b...)
	})
	return len(s.rest) == 0 && s.err == nil
}

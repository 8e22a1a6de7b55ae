package tcptransport

import (
	"bytes"
	"context"
	"net"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

func (c carrier) OpenStream(ctx context.Context, to mesh.Route, hello mesh.Header) (
	mesh.OutStream, mesh.Greeting, error) {
	d, err := c.dial(ctx, to, hello)
	if err != nil {
		return nil, mesh.Greeting{}, err
	}
	s, tryWrite := &outStream{dialed: d}, nonBlockingWriter(d.socket)
	if tryWrite == nil && d.spool == nil {
		// The connection is not known to be a socket, so each part of a record might take a system call.
		d.spool = &spool{Conn: d.socket}
		d.w = d.spool
	}
	if d.spool != nil {
		d.spool.holds = true
	}
	if tryWrite != nil {
		return &eagerStream{s, tryWrite}, d.greeting, nil
	}
	return s, d.greeting, nil
}

// outStream implements [mesh.OutStream], the sending end of a message stream.
type outStream struct {
	*dialed
	rest []byte // the bytes that TrySend could not write
	err  error  // the first write error, after which nothing more is written

	// inserts and parts are scratch space for Send.
	inserts []mesh.Insert
	parts   [][]byte
}

// Send writes the data of large entries from the entries' own memory.
func (s *outStream) Send(f *mesh.Outgoing) error {
	b := emptyBuffer(headBytes + mesh.FrameHeadBytes + f.Bytes - f.InsertedBytes())
	defer buffers.Put(b)
	*b = appendFrameAround(*b, f, &s.inserts)
	from := 0
	for _, insert := range s.inserts {
		s.parts = append(s.parts, (*b)[from:insert.At], insert.Data)
		from = insert.At
	}
	s.parts = append(s.parts, (*b)[from:])
	err := s.send(s.parts...)
	clear(s.inserts)
	clear(s.parts)
	s.inserts, s.parts = s.inserts[:0], s.parts[:0]
	return err
}

func (s *outStream) CloseSend() error { return s.send(appendRecord(nil, kindEnd, 0, nil)) }

// send writes the record that is the concatenation of parts.
func (s *outStream) send(parts ...[]byte) error {
	s.write(s.rest)
	s.rest = nil
	if s.spool != nil || len(parts) == 1 {
		s.seal(s.write, parts...)
	} else if s.err == nil {
		_, s.err = new(net.Buffers(parts)).WriteTo(s.socket)
	}
	return s.err
}

func (s *outStream) write(b []byte) {
	if len(b) > 0 && s.err == nil {
		_, s.err = s.socket.Write(b)
	}
}

// seal passes the parts of a record to the function write. If the stream has a spool, seal first combines the parts, and
// encrypts them if the stream uses TLS.
func (s *outStream) seal(write func([]byte), parts ...[]byte) {
	if s.spool == nil {
		for _, part := range parts {
			write(part)
		}
		return
	}
	room := sealBytes
	for _, part := range parts {
		for len(part) > 0 && s.err == nil {
			n := min(len(part), room)
			_, s.err = s.w.Write(part[:n])
			part, room = part[n:], room-n
			if room == 0 {
				s.spool.flush(write)
				room = sealBytes
			}
		}
	}
	s.spool.flush(write)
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
	record := emptyBuffer(headBytes + mesh.FrameHeadBytes + f.Bytes)
	defer buffers.Put(record)
	*record = appendFrame(*record, f)
	s.seal(func(b []byte) {
		if len(s.rest) == 0 {
			b = b[s.tryWrite(b):]
		}
		s.rest = append(s.rest, b...)
	}, *record)
	return len(s.rest) == 0 && s.err == nil
}

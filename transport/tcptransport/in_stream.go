package tcptransport

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
)

// inStream implements [mesh.InStream], the receiving end of a message stream.
type inStream struct {
	r     reader
	w     io.Writer
	hold  func(bytes int) error // charges the bytes of an incomplete frame to the connection's memory limit
	frame bytes.Reader

	large   *[]byte // the part of a large frame received so far; nil between frames
	missing int     // how many bytes of the large frame have yet to arrive
}

func (s *inStream) Send(f *mesh.Outgoing) error {
	_, err := s.w.Write(appendFrame(nil, f))
	return err
}

func (s *inStream) Receive(f *mesh.Incoming) (partial bool, err error) {
	if s.large != nil {
		return s.receiveMore(f)
	}
	h, err := s.r.head()
	switch {
	case err != nil:
		return false, err
	case h.kind == kindEnd:
		return false, io.EOF
	case h.kind != kindFrame:
		return false, h.unexpected()
	case h.length > uint32(mesh.MaxFrameBytes(f.MaxMessageBytes)):
		return false, fmt.Errorf("%w: frame of %d bytes; use the same WithMaxMessageBytes on all "+
			"members", raft.ErrTooLarge, h.length)
	case int(h.length) > max(mesh.LargeBytes, s.r.Buffered()):
		s.large, s.missing = emptyBuffer(dataBufferBytes), int(h.length)
		return s.receiveMore(f)
	}
	b, err := s.r.payload(h)
	if err != nil {
		return false, err
	}
	return false, s.decode(f, b)
}

// receiveMore reads the available bytes of a large frame. The buffer grows with the bytes that arrive, not with the
// length that the peer announced.
func (s *inStream) receiveMore(f *mesh.Incoming) (partial bool, err error) {
	b := *s.large
	if len(b) == cap(b) {
		b = slices.Grow(b, min(len(b), s.missing))
	}
	n, err := s.r.Read(b[len(b):min(cap(b), len(b)+s.missing)])
	if err = cmp.Or(readError(err), s.hold(n)); err != nil {
		return false, err
	}
	*s.large = b[:len(b)+n]
	s.missing -= n
	if s.missing > 0 {
		return true, nil
	}
	err = s.decode(f, *s.large)
	buffers.Put(s.large)
	s.large = nil
	return false, err
}

func (s *inStream) decode(f *mesh.Incoming, b []byte) error {
	s.frame.Reset(b)
	defer s.frame.Reset(nil)
	return f.Decode(&s.frame, len(b))
}

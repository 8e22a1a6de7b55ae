package tcptransport

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
)

// trustedBytes is how much memory a stream allocates for a message before any of it has arrived.
const trustedBytes = 128 << 10

// inStream implements [mesh.InStream], the receiving end of a message stream. It decodes a frame while the frame arrives,
// so that the kernel copies at least half of a large message straight into the message's own memory.
type inStream struct {
	r    reader
	w    io.Writer
	hold func(bytes int) error // charges the bytes of an incomplete frame to the connection's memory limit

	// missing is how many bytes of the current frame have not been read.
	missing int
	// large is the current frame if it is large enough for reports of its progress, and otherwise nil.
	large *mesh.Incoming
	// err is the connection's error. It takes precedence over the decoder's, which would blame the peer.
	err error
}

func (s *inStream) Send(f *mesh.Outgoing) error {
	_, err := s.w.Write(appendFrame(nil, f))
	return err
}

func (s *inStream) Receive(f *mesh.Incoming) error {
	h, err := s.r.head()
	switch {
	case err != nil:
		return err
	case h.kind == kindEnd:
		return io.EOF
	case h.kind != kindFrame:
		return h.unexpected()
	case h.length > uint32(mesh.MaxFrameBytes(f.MaxMessageBytes)):
		return fmt.Errorf("%w: frame of %d bytes; use the same WithMaxMessageBytes on all "+
			"members", raft.ErrTooLarge, h.length)
	}
	s.missing, s.large = int(h.length), nil
	if s.missing > mesh.LargeBytes {
		s.large = f
	}
	err = f.Decode(s, s.missing)
	return cmp.Or(s.err, err)
}

// Read implements [mesh.FrameReader]. It returns io.EOF at the end of the current frame.
func (s *inStream) Read(b []byte) (int, error) {
	if s.missing == 0 {
		return 0, io.EOF
	}
	if s.large != nil && s.r.Buffered() == 0 {
		s.large.ReportProgress()
	}
	n, err := s.r.Read(b[:min(len(b), s.missing)])
	s.missing -= n
	if s.large != nil && err == nil {
		err = s.hold(n)
	}
	if err != nil {
		s.err = readError(err)
		return 0, s.err
	}
	return n, nil
}

// Take implements [mesh.FrameReader]. It allocates a large message only when half of it has arrived, so that memory grows
// with the bytes that arrive, not with the length that the peer has announced.
func (s *inStream) Take(n int) ([]byte, error) {
	var firstHalf []byte
	if n > trustedBytes {
		pooled := emptyBuffer(trustedBytes)
		defer buffers.Put(pooled)
		if err := s.collect(pooled, n/2); err != nil {
			return nil, err
		}
		firstHalf = *pooled
	}
	b := make([]byte, n)
	copy(b, firstHalf)
	_, err := io.ReadFull(s, b[len(firstHalf):])
	return b, err
}

// collect reads until the buffer has n bytes. It doubles the buffer whenever that is full.
func (s *inStream) collect(buffer *[]byte, n int) error {
	for b := *buffer; len(b) < n; *buffer = b {
		if len(b) == cap(b) {
			b = slices.Grow(b, min(len(b), n-len(b)))
		}
		read, err := s.Read(b[len(b):min(cap(b), n)])
		if err != nil {
			return err
		}
		b = b[:len(b)+read]
	}
	return nil
}

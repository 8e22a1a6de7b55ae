package tcptransport

import (
	"cmp"
	"fmt"
	"io"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
)

// These constants bound the memory that a stream allocates for a message before any of it has arrived. Between them, the
// bound is the number of bytes that the stream has already carried.
const (
	minTrustedBytes = 128 << 10
	maxTrustedBytes = 2 << 20
)

// inStream implements [mesh.InStream], the receiving end of a message stream. It decodes a frame while the frame arrives,
// so that the kernel copies a large message straight into the message's own memory.
type inStream struct {
	r    reader
	w    io.Writer
	hold func(bytes int) error // charges the bytes of an incomplete frame to the connection's memory limit

	// carried counts the bytes of all frames so far, up to maxTrustedBytes.
	carried int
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
	s.carried = min(s.carried+n, maxTrustedBytes)
	if s.large != nil && err == nil {
		err = s.hold(n)
	}
	if err != nil {
		s.err = readError(err)
		return 0, s.err
	}
	return n, nil
}

// Take implements [mesh.FrameReader]. If the stream is not trusted with n bytes, the memory doubles with the bytes that
// arrive.
func (s *inStream) Take(n int) ([]byte, error) {
	var firstHalf []byte
	if n > max(minTrustedBytes, s.carried) {
		var err error
		if firstHalf, err = s.Take(n - n/2); err != nil {
			return nil, err
		}
	}
	b := make([]byte, n)
	copy(b, firstHalf)
	_, err := io.ReadFull(s, b[len(firstHalf):])
	return b, err
}

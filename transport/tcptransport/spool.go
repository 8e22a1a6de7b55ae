package tcptransport

import (
	"errors"
	"net"
	"sync"
)

// sealBytes is the largest number of bytes to encrypt for one write to the socket.
const sealBytes = 128 << 10

// spool sits between a TLS connection and its socket. After the handshake it buffers the encrypted bytes, and the
// sender writes them to the socket itself. That allows non-blocking writes, which a tls.Conn can't do because a partial
// write breaks it. It also combines several TLS records into one system call.
//
// Without TLS, a spool combines the parts of a record for a connection that is not a plain socket.
type spool struct {
	net.Conn
	// holds makes Write buffer the data instead of sending it. It is set once, after the handshake.
	holds bool

	// mu guards the buffer. The reading goroutine writes too, because TLS sends alerts and key updates during Read.
	mu sync.Mutex
	// held is a pooled buffer with the encrypted bytes that have not been sent yet, or nil.
	held *[]byte
}

// Write implements [net.Conn].
func (s *spool) Write(b []byte) (int, error) {
	if !s.holds {
		return s.Conn.Write(b)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = emptyBuffer(len(b))
	}
	if len(*s.held) > 2*sealBytes {
		return 0, errors.New("the peer asks for TLS messages faster than they are sent")
	}
	if len(*s.held)+len(b) > cap(*s.held) {
		// Move to a pooled buffer that has room for all that is encrypted at once, so that append does not allocate.
		larger := emptyBuffer(sealBytes + sealBytes/8)
		*larger = append(*larger, *s.held...)
		buffers.Put(s.held)
		s.held = larger
	}
	*s.held = append(*s.held, b...)
	return len(b), nil
}

// flush removes the buffered bytes, if there are any, and passes them to the function write.
func (s *spool) flush(write func([]byte)) {
	s.mu.Lock()
	held := s.held
	s.held = nil
	s.mu.Unlock()
	if held != nil {
		write(*held)
		buffers.Put(held)
	}
}

package tcptransport

import (
	"errors"
	"net"
	"sync"
)

// sealBytes is how much is encrypted for one write to the socket.
const sealBytes = 128 << 10

// spool is the connection underneath TLS. Once holds is set, it buffers the encrypted bytes until the stream takes
// them and writes them to the socket. This lets a stream write without blocking, since a TLS connection itself does
// not survive a partial write. It also combines several TLS records into one system call.
type spool struct {
	net.Conn
	holds bool // Write buffers instead of writing; set once, after the handshake

	mu   sync.Mutex // needed because TLS also writes alerts and key updates during Read
	held *[]byte    // the buffered bytes, from the pool buffers, or nil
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
	*s.held = append(*s.held, b...)
	return len(b), nil
}

// take removes and returns the buffered bytes.
func (s *spool) take() (held *[]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held, s.held = s.held, nil
	return held
}

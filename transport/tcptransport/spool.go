package tcptransport

import (
	"errors"
	"net"
	"sync"
)

// sealBytes is how much is encrypted for one write to the socket.
const sealBytes = 128 << 10

// spool lies below TLS. Once it holds, it keeps what TLS writes until the stream takes it. A TLS
// connection does not survive a partial write, so this is how a stream writes without blocking. It
// also makes one system call of several TLS records.
type spool struct {
	net.Conn
	holds bool // set once, after the handshake

	mu   sync.Mutex // TLS also writes while it reads: alerts and key updates
	held *[]byte    // from buffers; nil: nothing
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

// take returns what is held.
func (s *spool) take() (held *[]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held, s.held = s.held, nil
	return held
}

package mesh

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// These constants describe the first bytes on a connection. Each transport recognizes all of them, so that it can
// explain a mismatch of transports.
const (
	// HTTP2Preface is the first bytes from a gRPC client; see RFC 9113 §3.4.
	HTTP2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	// TCPPreface is the first bytes from both ends of a tcptransport connection. A version byte follows.
	TCPPreface = "JRAFTCP"

	tlsHandshake = 22 // the type of the first TLS record, RFC 8446 §5.1
	// http2Settings is the type of the HTTP/2 SETTINGS frame, which is the fourth byte that a gRPC server sends.
	http2Settings = 4
)

// WrongPreface returns the error for a connection that begins with unexpected bytes.
func WrongPreface(got string) error {
	const advice = "; use the same transport on all members"
	switch {
	case strings.HasPrefix(got, TCPPreface):
		return errors.New("the peer uses tcptransport, and this process grpctransport" + advice)
	case strings.HasPrefix(got, HTTP2Preface), len(got) > 3 && got[0] == 0 && got[3] == http2Settings:
		return errors.New("the peer uses gRPC, and this process tcptransport" + advice)
	case got != "" && got[0] == tlsHandshake:
		return errors.New("the client uses TLS, but this transport was started without WithTLS")
	}
	return fmt.Errorf("not a raft peer: it sent %.24q", got)
}

// ExplainTLS adds an explanation to a handshake error if the peer does not use TLS. It returns other errors unchanged.
func ExplainTLS(err error) error {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return fmt.Errorf("this process uses TLS, and the peer does not: %w", err)
	}
	return err
}

// connectionEnded reports whether a handshake failed because the connection closed or timed out. It returns false for
// invalid data and for TLS alerts, whose net.OpError.Op is neither "read" nor "write".
func connectionEnded(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Op == "read" || op.Op == "write"
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, io.ErrUnexpectedEOF)
}

// CountBadConnection counts a connection that is closed because it sent invalid data, and logs the first such
// connection. If err only means that the connection ended, it counts nothing and returns false.
func (t *Transport) CountBadConnection(c net.Conn, err error) bool {
	if connectionEnded(err) {
		return false
	}
	t.badConnections.Add(1)
	t.warnedConnection.Do(func() {
		t.o.Logger.Warn(t.o.name+": closed a bad connection; further ones are counted in Stats",
			"from", c.RemoteAddr().String(), "error", err)
	})
	return true
}

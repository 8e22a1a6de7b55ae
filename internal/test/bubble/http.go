package bubble

import (
	"net"
	"net/http"
)

// ServeConn serves h on one connection, such as an end of a [net.Pipe], in the background. Unlike with a recorder, h gets
// the ResponseWriter of a real server. The server's goroutines end when the connection is closed.
func ServeConn(conn net.Conn, h http.Handler) { ServeConnWith(conn, &http.Server{Handler: h}) }

// ServeConnWith is like [ServeConn], but uses the settings and the handler of s.
func ServeConnWith(conn net.Conn, s *http.Server) {
	_ = s.Serve(&oneConnection{Conn: conn}) // the second Accept always fails
}

// oneConnection is a listener with a single connection.
type oneConnection struct {
	net.Conn
	isAccepted bool
}

// Accept implements net.Listener.
func (l *oneConnection) Accept() (net.Conn, error) {
	if l.isAccepted {
		return nil, net.ErrClosed
	}
	l.isAccepted = true
	return l.Conn, nil
}

// Addr implements net.Listener.
func (l *oneConnection) Addr() net.Addr { return l.LocalAddr() }

// Close implements net.Listener. It leaves the connection open.
func (*oneConnection) Close() error { return nil }

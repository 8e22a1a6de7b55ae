package grpctransport

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// A grpc.Server does not reveal its credentials. The only way to reach them is a connection, so a transport introduces
// itself to [ServerCredentials] by a connection in memory.

// hasServerCredentials is set once the process has called [ServerCredentials]. Other processes are spared the
// introduction, because their credentials may rely on getting only the connections of their listener.
var hasServerCredentials atomic.Bool

// introduce shows the transport to the server's credentials, and returns when they have seen it. [ServerCredentials]
// need that before the first client connects.
func (t *Transport) introduce() {
	ctx, cancel := context.WithTimeout(t.mesh.Context(), t.o.shared.Times.Connect)
	defer cancel()
	client, server := net.Pipe()
	context.AfterFunc(ctx, func() { _ = client.Close() })
	l := &selfListener{addr: t.listener.Addr(), conns: make(chan net.Conn, 1), closed: make(chan struct{})}
	defer l.Close()
	l.conns <- selfConn{server, t}
	// The error of this Serve says only that the listener or the server was closed.
	go func() { _ = t.server.Serve(l) }()
	_, _ = io.Copy(io.Discard, client)
}

// selfConn is the server's end of the connection from the transport t, which has nothing to send. Both of its addresses
// are the listener's, because the application's credentials may expect addresses of that type.
type selfConn struct {
	net.Conn
	t *Transport
}

// Read implements [net.Conn].
func (selfConn) Read([]byte) (int, error) { return 0, io.EOF }

// LocalAddr implements [net.Conn].
func (c selfConn) LocalAddr() net.Addr { return c.t.listener.Addr() }

// RemoteAddr implements [net.Conn].
func (c selfConn) RemoteAddr() net.Addr { return c.t.listener.Addr() }

// selfListener passes a selfConn to the application's server.
type selfListener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Accept implements [net.Listener].
func (l *selfListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (l *selfListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener].
func (l *selfListener) Addr() net.Addr { return l.addr }

package grpctransport

import (
	"context"
	"io"
	"net"
	"sync"
)

// selfListener is a second listener of an application's server, for connections in memory from the transport itself.
// A grpc.Server does not reveal its credentials, so these connections are the only way to reach them.
type selfListener struct {
	t      *Transport
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// selfConn is the server's end of a connection from the transport t.
type selfConn struct {
	net.Conn
	t *Transport
}

func newSelfListener(t *Transport) *selfListener {
	return &selfListener{t: t, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// connect passes conn to the server. It closes conn if the server does not accept it before ctx ends.
func (l *selfListener) connect(ctx context.Context, conn net.Conn) {
	select {
	case l.conns <- selfConn{conn, l.t}:
	case <-l.closed:
		_ = conn.Close()
	case <-ctx.Done():
		_ = conn.Close()
	}
}

// introduce shows the transport to the server's credentials, and returns when they have seen it. [ServerCredentials]
// need that before the first client connects. To other credentials, it looks like a client that closes its connection
// without sending anything.
func (l *selfListener) introduce() {
	ctx, cancel := context.WithTimeout(l.t.mesh.Context(), l.t.o.shared.Times.Connect)
	defer cancel()
	client, server := l.t.mesh.Pipe()
	context.AfterFunc(ctx, func() { _ = client.Close() })
	l.connect(ctx, silentConn{server})
	_, _ = io.Copy(io.Discard, client)
}

// silentConn is a connection whose client has nothing to send.
type silentConn struct{ net.Conn }

// Read implements [net.Conn].
func (silentConn) Read([]byte) (int, error) { return 0, io.EOF }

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
func (l *selfListener) Addr() net.Addr { return l.t.listener.Addr() }

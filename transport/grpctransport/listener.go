package grpctransport

import (
	"net"
	"sync"
)

// WithListener accepts connections from l instead of opening a port: from a Unix socket, or from a
// multiplexer that shares a port with other protocols. Peers need a matching [WithDialer]. The
// address given to [Listen] is then the default of [WithAdvertise]; if it is empty, that of l is.
//
// Once Listen has succeeded, [Transport.Close] closes l. If l ignores that, Close returns all the
// same. One call of Accept then remains, and the connection that it gets is closed.
func WithListener(l net.Listener) Option {
	return func(o *options) {
		o.require(l != nil, "WithListener needs a listener; leave the option out to open a TCP port")
		o.listener = l
	}
}

// openListener returns the application's listener, or opens a port.
func (o *options) openListener(addr string) (net.Listener, error) {
	if o.listener == nil {
		return net.Listen("tcp", addr)
	}
	return &closableListener{Listener: o.listener, closed: make(chan struct{})}, nil
}

// closableListener ends Accept on Close, which the listeners of some multiplexers don't. A gRPC
// server that stops waits for that.
type closableListener struct {
	net.Listener
	once   sync.Once
	closed chan struct{}
}

// Accept implements [net.Listener].
func (l *closableListener) Accept() (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	accepted := make(chan result)
	go func() {
		conn, err := l.Listener.Accept()
		select {
		case accepted <- result{conn, err}:
		case <-l.closed:
			if err == nil {
				_ = conn.Close()
			}
		}
	}()
	select {
	case r := <-accepted:
		return r.conn, r.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener]. Only the first call is passed on.
func (l *closableListener) Close() (err error) {
	l.once.Do(func() {
		close(l.closed)
		err = l.Listener.Close()
	})
	return err
}

// distinctAddr returns a copy of an address that equals no other, so that it identifies its
// connection. Those of pipes and multiplexed streams may all be equal, or nil.
func distinctAddr(a net.Addr) net.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok && tcp != nil {
		return new(*tcp)
	}
	if a == nil {
		return new(net.TCPAddr)
	}
	return &struct{ net.Addr }{a}
}

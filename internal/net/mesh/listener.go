package mesh

import (
	"net"
	"sync"
)

// openListener returns the application's listener, or opens a port.
func (o *Options) openListener(addr string) (net.Listener, error) {
	if o.listener == nil {
		return net.Listen("tcp", addr)
	}
	return &closableListener{Listener: o.listener, closed: make(chan struct{})}, nil
}

// closableListener wraps the application's listener, and guarantees that Close unblocks Accept. Some listeners that
// share a port between protocols don't do that, and the server's shutdown would then hang.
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

// Close implements [net.Listener]. Only the first call closes the underlying listener.
func (l *closableListener) Close() (err error) {
	l.once.Do(func() {
		close(l.closed)
		err = l.Listener.Close()
	})
	return err
}

// distinctAddr copies an address to a new pointer, which can then identify its connection. The original can't: pipes
// and multiplexed streams may have equal or nil addresses.
func distinctAddr(a net.Addr) net.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok && tcp != nil {
		return new(*tcp)
	}
	if a == nil {
		return new(net.TCPAddr)
	}
	return &struct{ net.Addr }{a}
}

package mesh

import (
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/net/sockets"
)

// openListener returns the application's listener, or opens a port.
func (o *Options) openListener(addr string) (net.Listener, error) {
	if o.listener != nil {
		if err := o.checkExposure(o.listener.Addr()); err != nil {
			return nil, err
		}
		return &closableListener{Listener: o.listener, closed: make(chan struct{})}, nil
	}
	l, err := sockets.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	// Only the listener knows what a name has resolved to. It has accepted no connection yet.
	if err := o.checkExposure(l.Addr()); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// checkExposure refuses a listener that other machines can reach without TLS, unless the program has asked for that. An address
// that is no host and port, such as that of a Unix socket, is taken to be local.
func (o *Options) checkExposure(a net.Addr) error {
	host, _, err := net.SplitHostPort(a.String())
	if o.TLS != nil || o.plaintext || err != nil || a.Network() == "unix" || address.IsLoopback(host) {
		return nil
	}
	return fmt.Errorf("%s is beyond loopback, and without TLS whoever reaches it can read and change all data: "+
		"use WithTLSFiles, or WithPlaintext on a network that only members reach. A group that runs without TLS needs "+
		"WithPlaintext until it has turned TLS on; see transport.Either", a)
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

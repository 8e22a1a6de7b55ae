package tcptransport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

// protocols are offered by ALPN. "h2" is included only to let the TLS handshake with a gRPC peer finish, so that both
// ends see the other's preface and can report the mismatch of transports.
var protocols = []string{"jraft-tcp", "h2"}

// carrier implements [mesh.Carrier] directly on a net.Conn, with optional TLS.
type carrier struct{ o *mesh.Options }

// dialed is an outgoing connection.
type dialed struct {
	socket net.Conn
	// spool buffers encrypted bytes between the TLS layer and the socket. Without TLS it is nil, except on a stream
	// whose connection is not a plain socket.
	spool *spool
	// w is the TLS connection. If TLS is off, it is the spool, or else the socket itself.
	w        io.Writer
	r        reader
	greeting mesh.Greeting
	unwatch  func() bool
}

// dial makes a connection, which lasts until ctx ends, and completes its handshake.
func (c carrier) dial(ctx context.Context, to mesh.Route, hello mesh.Header) (*dialed, error) {
	connecting, cancel := context.WithTimeout(ctx, c.o.Times.Connect)
	defer cancel()
	socket, err := to.Dial(connecting)
	if err != nil {
		return nil, err
	}
	abort := func() { _ = socket.Close() }
	d := &dialed{socket: to.Counting(socket), unwatch: context.AfterFunc(ctx, abort)}
	inTime := context.AfterFunc(connecting, abort)
	err = d.handshake(c.o.TLS, to.Addr, hello)
	if !inTime() {
		err = mesh.ErrConnectTime
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

func (d *dialed) handshake(source mesh.TLSSource, addr string, hello mesh.Header) (err error) {
	conn := d.socket
	if source != nil {
		if conn, err = d.startTLS(source, addr); err != nil {
			return err
		}
		if hello.IsForStream() {
			key, value := mesh.ReportCertificate(d.greeting.TLS)
			hello[key] = []string{value}
		}
	}
	d.w, d.r = conn, newReader(conn, helloBufferBytes)
	// Read even if the write fails: a peer that has already closed the connection may have sent the reason.
	_, unsent := conn.Write(appendHello(preface(), hello))
	d.greeting.Header, err = d.r.hello()
	if errors.Is(err, errClosed) {
		return errors.New("the peer closed the connection without an answer; check that it runs, " +
			"and uses the same transport and TLS settings")
	}
	return cmp.Or(err, unsent)
}

func (d *dialed) startTLS(source mesh.TLSSource, addr string) (net.Conn, error) {
	config, err := source.Client()
	if err != nil {
		return nil, err
	}
	config = config.Clone()
	host, _, _ := net.SplitHostPort(addr)
	config.ServerName, config.NextProtos = cmp.Or(config.ServerName, host, addr), protocols
	d.spool = &spool{Conn: d.socket}
	conn := tls.Client(d.spool, config)
	if err := conn.Handshake(); err != nil {
		return nil, mesh.ExplainTLS(readError(err))
	}
	d.greeting.TLS = new(conn.ConnectionState())
	return conn, nil
}

// Close closes the socket. It sends no TLS close_notify alert, which could block. A kindEnd record marks an orderly
// end instead.
func (d *dialed) Close() {
	d.unwatch()
	_ = d.socket.Close()
}

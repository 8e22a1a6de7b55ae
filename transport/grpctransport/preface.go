package grpctransport

import (
	"bytes"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

// sniffingCredentials are the credentials of the transport's own server. They inspect the first bytes of each
// connection and log any problem, because gRPC silently closes connections that it can't parse.
type sniffingCredentials struct {
	credentials.TransportCredentials
	t *Transport
}

// ServerHandshake implements credentials.TransportCredentials.
func (d sniffingCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := d.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		d.t.mesh.CountBadConnection(raw, mesh.ExplainTLS(err))
		return nil, nil, err
	}
	in, _ := raw.(*mesh.Conn)
	return &sniffedConn{Conn: conn, t: d.t, in: in}, info, nil
}

// Clone implements credentials.TransportCredentials.
func (d sniffingCredentials) Clone() credentials.TransportCredentials {
	return sniffingCredentials{d.TransportCredentials.Clone(), d.t}
}

// sniffedConn checks that an incoming connection begins with the HTTP/2 preface. It also counts the bytes that it reads
// against the connection's memory limit for partly received messages.
type sniffedConn struct {
	net.Conn
	t    *Transport
	in   *mesh.Conn
	seen int // how many bytes of the preface have been checked; used only by Read
	// frames follows the bytes after the preface. Only Read uses it.
	frames frameCounter
}

// Read implements [net.Conn]. It fails at the first wrong byte, where gRPC would wait for more.
func (c *sniffedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.seen == len(mesh.HTTP2Preface) {
		if err := c.in.Received(c.frames.count(b[:n])); err != nil {
			c.t.mesh.CountBadConnection(c.Conn, err)
			return 0, err
		}
		return n, err
	}
	got := string(b[:min(n, len(mesh.HTTP2Preface)-c.seen)])
	if got == mesh.HTTP2Preface[c.seen:c.seen+len(got)] {
		c.seen += len(got)
		c.frames.count(b[len(got):n])
		return n, err
	}
	problem := mesh.WrongPreface(mesh.HTTP2Preface[:c.seen] + got)
	c.seen = len(mesh.HTTP2Preface)
	c.t.mesh.CountBadConnection(c.Conn, problem)
	return n, problem
}

// dialedConn returns a clear error if the peer uses tcptransport instead of gRPC. gRPC itself would report a misleading
// "frame too large".
type dialedConn struct {
	net.Conn
	// checked is true once Read has compared the peer's first bytes with the tcptransport preface. Only Read uses it.
	checked bool
}

// Read implements [net.Conn].
func (c *dialedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.checked && bytes.HasPrefix(b[:n], []byte(mesh.TCPPreface)) {
		return 0, mesh.WrongPreface(mesh.TCPPreface)
	}
	c.checked = true
	return n, err
}

package tcptransport

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// refusalTime is how long a rejected connection stays open, so that the peer can read the reason.
const refusalTime = 250 * time.Millisecond

var errNeedsTLS = errors.New("it uses TLS, and this transport was started without WithTLS")

func (t *Transport) accept() {
	for t.mesh.Context().Err() == nil {
		conn, err := t.listener.Accept()
		if err != nil {
			t.mesh.ListenerFailed(err)
			return
		}
		if !t.mesh.Spawn(func() { t.serve(conn.(*mesh.Conn)) }) {
			_ = conn.Close()
		}
	}
}

// accepted is an incoming connection.
type accepted struct {
	socket *mesh.Conn
	// w is the TLS connection, or the socket itself if TLS is off.
	w        io.Writer
	r        reader
	greeting mesh.Greeting
	// timeout closes the socket when it fires. It replaces SetDeadline, which not every net.Conn supports.
	timeout *time.Timer
}

// serve does the handshake on an incoming connection, handles its messages or requests, and then closes it.
func (t *Transport) serve(socket *mesh.Conn) {
	defer socket.Close()
	defer context.AfterFunc(t.mesh.Context(), socket.Abort)()
	// Clear any deadline that the application's listener has set, for instance while detecting the protocol on a shared
	// port.
	_ = socket.SetDeadline(time.Time{})
	c := &accepted{socket: socket, w: socket,
		timeout: time.AfterFunc(2*t.o.Times.Connect, socket.Abort)}
	defer c.timeout.Stop()
	remote := t.admit(c)
	if remote == nil {
		return
	}
	c.timeout.Stop()
	var err error
	if c.greeting.Header.IsForStream() {
		err = t.mesh.ServeStream(remote, &inStream{r: newReader(c.r, streamBufferBytes), w: c.w, hold: socket.Received})
	} else {
		c.r = newReader(c.r, dataBufferBytes)
		err = t.serveCalls(c)
	}
	if errors.Is(err, raft.ErrCorrupt) || errors.Is(err, raft.ErrTooLarge) {
		t.mesh.CountBadConnection(socket, err)
	}
	if err != nil {
		c.timeout.Reset(refusalTime)
		_, _ = c.w.Write(appendRefusal(nil, 0, err))
	}
}

// admit does the accepting side of the handshake. It returns nil if that fails.
func (t *Transport) admit(c *accepted) *mesh.Remote {
	var conn net.Conn = c.socket
	if t.o.TLS != nil {
		secure := tls.Server(conn, t.o.TLS.Server(protocols...))
		if err := secure.Handshake(); err != nil {
			t.mesh.CountBadConnection(conn, mesh.ExplainTLS(err))
			if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
				c.refuse(errNeedsTLS)
			}
			return nil
		}
		conn, c.greeting.TLS = secure, new(secure.ConnectionState())
	}
	c.w, c.r = conn, newReader(conn, helloBufferBytes)
	var err error
	if c.greeting.Header, err = c.r.hello(); err != nil {
		if errors.Is(err, transport.ErrWireVersion) {
			t.mesh.CountRefusal(err)
		} else if !t.mesh.CountBadConnection(conn, err) {
			return nil
		}
		c.refuse(err)
		return nil
	}
	remote, err := t.mesh.Authenticate(c.greeting, c.socket)
	if err != nil {
		c.refuse(err)
		return nil
	}
	if _, err := conn.Write(appendHello(preface(), t.mesh.Welcome(remote))); err != nil {
		return nil
	}
	return remote
}

// refuse answers a handshake with an error. It lets the peer close first: closing with unread bytes
// would reset the connection, and the answer might be lost.
func (c *accepted) refuse(err error) {
	c.timeout.Reset(refusalTime)
	_, _ = c.w.Write(appendRefusal(preface(), 0, err))
	_, _ = io.CopyN(io.Discard, c.socket, helloBufferBytes)
}

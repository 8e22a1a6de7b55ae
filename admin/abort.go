package admin

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"runtime"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
)

var errEndInvisible = errors.New("the archive of all groups has no length, so over HTTP/1.0 it would look whole if this process died midway")

// checkEndIsVisible refuses to send the archive of a Host to a client that could not tell its end from a crash of the process.
func checkEndIsVisible(r *http.Request) error {
	if r.ProtoAtLeast(1, 1) || bridge.Resets(r.Context()) {
		return nil
	}
	return declined{errEndInvisible}
}

// abort breaks off a response whose status has been sent, so that the client can't take a part of the body for the whole.
// It never returns. It tolerates errors, because not every ResponseWriter supports deadlines and hijacking.
func abort(w http.ResponseWriter, r *http.Request) {
	var isBroken bool
	for ; w != nil; w = innerWriter(w) {
		control := http.NewResponseController(w)
		// If middleware recovers the panic, the expired deadline keeps the server from completing the response.
		if control.SetWriteDeadline(time.Unix(1, 0)) == nil {
			isBroken = true
		}
		// Proxies such as nginx speak HTTP/1.0, in which closing the connection completes the response. So reset the connection.
		if !r.ProtoAtLeast(1, 1) {
			if conn, _, err := control.Hijack(); err == nil {
				reset(conn)
				break
			}
		}
	}
	if !isBroken && r.Context().Value(http.ServerContextKey) != nil {
		// Middleware hides the connection, and may recover a panic, after which the server would complete the response.
		// Nothing recovers this exit, and the server treats it like the panic.
		runtime.Goexit()
	}
	panic(http.ErrAbortHandler)
}

// reset closes a connection so that the peer reads an error, and not the end of the data.
func reset(conn net.Conn) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}

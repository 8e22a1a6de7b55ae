package admin

import (
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

// abort breaks off a response whose status has been sent, so that the client can't take a part of the body for the whole.
// It never returns. It ignores errors, because not every ResponseWriter supports deadlines and hijacking.
func abort(w http.ResponseWriter, r *http.Request) {
	for ; w != nil; w = innerWriter(w) {
		control := http.NewResponseController(w)
		// If middleware recovers the panic, the expired deadline keeps the server from completing the response.
		_ = control.SetWriteDeadline(time.Unix(1, 0))
		// Proxies such as nginx speak HTTP/1.0, in which closing the connection completes the response. So reset the connection.
		if !r.ProtoAtLeast(1, 1) {
			if conn, _, err := control.Hijack(); err == nil {
				reset(conn)
				break
			}
		}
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

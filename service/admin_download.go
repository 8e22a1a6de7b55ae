package service

import (
	"crypto/tls"
	"net"
	"net/http"

	"github.com/jraft-go/jraft/internal/bridge"
)

// serveOrReset calls h. If the connection of an HTTP/1.0 request is closed before h returns, even by a crash of the process,
// the client gets a reset. In HTTP/1.0, which proxies such as nginx speak, a truncated backup would otherwise look complete.
func serveOrReset(h http.Handler, w http.ResponseWriter, r *http.Request) {
	conn, _ := r.Context().Value(connKey{}).(net.Conn)
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok || r.ProtoAtLeast(1, 1) {
		h.ServeHTTP(w, r)
		return
	}
	// Ignore the errors, which mean that the connection is closed.
	_ = tcp.SetLinger(0)
	h.ServeHTTP(w, r.WithContext(bridge.WithReset(r.Context())))
	_ = tcp.SetLinger(-1)
}

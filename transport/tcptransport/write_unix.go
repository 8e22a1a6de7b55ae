//go:build unix

package tcptransport

import (
	"net"
	"syscall"
)

// nonBlockingWriter returns a function that writes as many bytes as the socket accepts without blocking, and returns
// their number. The function ignores errors, which the next ordinary write reports.
//
// It returns nil unless conn is a *net.TCPConn or a *net.UnixConn. Testing for a SyscallConn method would also match
// wrappers that embed a socket, and would bypass their Write method.
func nonBlockingWriter(conn net.Conn) func([]byte) int {
	var raw syscall.RawConn
	switch c := conn.(type) {
	case *net.TCPConn:
		raw, _ = c.SyscallConn()
	case *net.UnixConn:
		raw, _ = c.SyscallConn()
	}
	if raw == nil {
		return nil
	}
	var data []byte
	var written int
	// Create this closure outside the returned function, so that a write allocates nothing.
	once := func(fd uintptr) bool {
		written, _ = syscall.Write(int(fd), data)
		return true
	}
	return func(b []byte) int {
		data, written = b, 0
		_ = raw.Write(once)
		data = nil
		return max(written, 0)
	}
}

//go:build unix

package tcptransport

import (
	"net"
	"syscall"
)

// nonBlockingWriter returns a function that writes as many bytes as the socket accepts without blocking, and returns
// their number. The function ignores errors, which the next ordinary write reports.
//
// The result is nil unless conn is exactly a TCP or Unix socket of the standard library. A type that embeds such a
// socket also has its SyscallConn method, but that type's Write must not be bypassed.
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
	once := func(fd uintptr) bool { // created once, so that a write allocates nothing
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

//go:build unix

package tcptransport

import (
	"net"
	"syscall"
)

// nonBlockingWriter returns a function that writes as much as the socket takes at once, and returns
// how much that was. It leaves errors for the next ordinary write to find.
//
// The result is nil for all but the standard library's own sockets: a type that embeds one has its
// SyscallConn, too, but its Write must not be bypassed.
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
	once := func(fd uintptr) bool { // made here, so that a write allocates nothing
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

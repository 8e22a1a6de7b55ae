//go:build !unix

package tcptransport

import "net"

// nonBlockingWriter returns nil, because non-blocking writes are not implemented on this system. Each stream's own
// goroutine then does all its writes.
func nonBlockingWriter(net.Conn) func([]byte) int { return nil }

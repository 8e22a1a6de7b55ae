//go:build !unix

package sockets

import "net"

// NonBlockingWriter returns nil, because non-blocking writes are not implemented on this system. Each stream's own
// goroutine then does all its writes.
func NonBlockingWriter(net.Conn) func([]byte) int { return nil }

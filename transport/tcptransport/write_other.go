//go:build !unix

package tcptransport

import "net"

// nonBlockingWriter returns nil: here, only the goroutine of a lane writes.
func nonBlockingWriter(net.Conn) func([]byte) int { return nil }

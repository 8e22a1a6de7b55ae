//go:build !linux || 386 || s390x || race || msan

package sockets

import "net"

// Raw returns conn as it is. The race detector and the memory sanitizer see only the reads and writes of package syscall.
// On 386 and s390x, not every Linux that Go supports has the system calls recvfrom and sendto.
func Raw(conn net.Conn) net.Conn { return conn }

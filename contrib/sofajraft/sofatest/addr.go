package sofatest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// reserved keeps the locks of FreeAddr open until the process ends.
var reserved sync.Map

// FreeAddr returns an unused loopback address. Its port is below the ephemeral range. An ephemeral port could become
// the source port of a connection before the member listens on it, for instance when a peer dials that member.
//
// The port is even. The odd port above it stays bound, as a lock that keeps other tests from choosing the address.
func FreeAddr() (string, error) {
	var all error
	for range 100 {
		port := 20000 + 2*rand.IntN(4500)
		addr := fmt.Sprint("127.0.0.1:", port)
		lock, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port+1))
		if err == nil {
			reserved.Store(addr, lock)
			var probe net.Listener
			if probe, err = net.Listen("tcp", addr); err == nil {
				return addr, probe.Close()
			}
		}
		all = errors.Join(all, err)
	}
	return "", all
}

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
// The UDP port of the same number stays bound, as a lock that keeps other tests from choosing the address.
func FreeAddr() (string, error) {
	var all error
	for range 100 {
		addr := fmt.Sprintf("127.0.0.1:%d", 20000+rand.IntN(9000))
		lock, err := net.ListenPacket("udp", addr)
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

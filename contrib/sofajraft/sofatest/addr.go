package sofatest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
)

// FreeAddr returns an unused loopback address. Its port is below the ephemeral range. An ephemeral port could become
// the source port of a connection before the member listens on it, for instance when a peer dials that member.
func FreeAddr() (string, error) {
	var all error
	for range 100 {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 20000+rand.IntN(9000)))
		if err == nil {
			return l.Addr().String(), l.Close()
		}
		all = errors.Join(all, err)
	}
	return "", all
}

package child

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
)

// ports holds the reservations of this process. It is locked while a port is probed, and while a child is started.
// Between fork and exec a child has copies of all sockets, and its copy of the probe would keep the port busy.
var ports struct {
	sync.Mutex
	reserved []net.Listener
}

// FreeAddrs returns n pairs of free loopback addresses. In each pair, the second port is 1000 above the first. All
// ports are between low and low+8000. Keep that range below 32768, or an outgoing connection could take the port of a
// process that is down. Until this process ends, no other demo or test chooses the same ports.
func FreeAddrs(n, low int) (pairs [][2]string, err error) {
	for range 1000 {
		port := 2 * (low/2 + rand.IntN(3500))
		pair := [2]string{fmt.Sprint("127.0.0.1:", port), fmt.Sprint("127.0.0.1:", port+1000)}
		if err = reserve(pair[0]); err == nil {
			err = reserve(pair[1])
		}
		if err != nil {
			continue
		}
		pairs = append(pairs, pair)
		if len(pairs) == n {
			return pairs, nil
		}
	}
	return nil, fmt.Errorf("no free ports: %w", err)
}

// reserve checks that a TCP address is free. Its port must be even, because reserve listens on the odd port above,
// as a lock across processes.
func reserve(addr string) error {
	ports.Lock()
	defer ports.Unlock()
	lock, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", netip.MustParseAddrPort(addr).Port()+1))
	if err != nil {
		return err
	}
	ports.reserved = append(ports.reserved, lock)
	probe, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return probe.Close()
}

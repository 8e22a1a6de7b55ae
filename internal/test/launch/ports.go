package launch

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"
)

// Addr chooses even ports from this range. Operating systems use ports from 32768 up for outgoing connections, so no
// outgoing connection can take a process's port while that process is down.
const firstPort, endOfPorts = 10_000, 32_768

// Addr returns a TCP address on loopback on which nothing listens. Until the test ends, no other
// call returns it, not even in another test binary.
func Addr(t testing.TB) string {
	t.Helper()
	var err error
	for range 1000 {
		addr := fmt.Sprint("127.0.0.1:", firstPort+2*rand.N((endOfPorts-firstPort)/2))
		if err = reserve(t, addr); err == nil {
			return addr
		}
	}
	t.Fatalf("found no free port: %v", err)
	return ""
}

// Addrs returns n addresses from [Addr].
func Addrs(t testing.TB, n int) []string {
	t.Helper()
	addrs := make([]string, n)
	for i := range addrs {
		addrs[i] = Addr(t)
	}
	return addrs
}

// reserve locks the TCP address addr until the test ends, by listening on the odd port above it. All processes
// see that lock, and it is released if its owner dies.
func reserve(t testing.TB, addr string) error {
	lock, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", netip.MustParseAddrPort(addr).Port()+1))
	if err != nil {
		return err
	}
	if err := checkFree(addr); err != nil {
		_ = lock.Close()
		return err
	}
	t.Cleanup(func() { _ = lock.Close() })
	return nil
}

func checkFree(addr string) error {
	// Don't open the probing listener while a child process is being started. Between fork and exec the child has
	// copies of all sockets, and its copy would keep the port busy.
	starting.Lock()
	defer starting.Unlock()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return l.Close()
}

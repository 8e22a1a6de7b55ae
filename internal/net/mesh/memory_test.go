package mesh_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"

	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/test/bubble"
)

// inMemory is onBoth in virtual time. The transports of the test connect to each other without sockets or delays.
func inMemory(t *testing.T, test func(t *testing.T, via carrier)) {
	for _, via := range carriers {
		bubble.Run(t, via.name, func(t *testing.T) { test(t, via.over(new(memoryNetwork))) })
	}
}

// over returns the carrier with n in place of the machine's network.
func (via carrier) over(n *memoryNetwork) carrier {
	listen := via.listen
	via.dial = n.dial
	via.listen = func(addr string, opts ...mesh.Option) (*Transport, error) {
		l, addr := n.listen(addr)
		return listen(addr, append([]mesh.Option{mesh.WithListener(l), mesh.WithDialer(n.dial)}, opts...)...)
	}
	return via
}

// memoryNetwork has listeners in memory, whose addresses look like those on loopback.
type memoryNetwork struct {
	mu        sync.Mutex
	listeners map[string]*bufconn.Listener
}

// listen returns a listener and its address. For the address local, it chooses an unused port.
func (n *memoryNetwork) listen(addr string) (net.Listener, string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners == nil {
		n.listeners = map[string]*bufconn.Listener{}
	}
	if addr == local {
		addr = fmt.Sprint("127.0.0.1:", len(n.listeners)+1)
	}
	n.listeners[addr] = bufconn.Listen(64 << 10)
	return n.listeners[addr], addr
}

func (n *memoryNetwork) dial(ctx context.Context, addr string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[addr]
	n.mu.Unlock()
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	return l.DialContext(ctx)
}

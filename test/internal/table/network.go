package table

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// LinkDelay is the time that a message takes. It keeps virtual time going while a leader resends entries to a full follower.
const LinkDelay = 5 * time.Millisecond

// Network connects the machines in memory. Its addresses are only names: no socket is opened.
type Network struct {
	Addresses []string
	Memory    *transport.Network
	// WAN is nil, unless the machines use the TCP transport over pipes whose bandwidth can be limited.
	WAN *netproxy.Network
	// listeners maps an address on the WAN to its *bufconn.Listener.
	listeners sync.Map
}

// Open returns the transport of a new process at addr.
func (n *Network) Open(addr string, logger *slog.Logger) (transport.Transport, error) {
	if n.WAN == nil {
		return n.Memory.Transport(addr), nil
	}
	return tcptransport.Listen(addr, tcptransport.WithListener(n.Listen(addr)), tcptransport.WithDialer(n.Dialer(addr)), tcptransport.WithLogger(logger))
}

// Listen returns a listener on the WAN, which reports addr as its TCP address.
func (n *Network) Listen(addr string) net.Listener {
	l := bufconn.Listen(64 << 10)
	n.listeners.Store(addr, l)
	return listener{l, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))}
}

type listener struct {
	net.Listener
	addr net.Addr
}

func (l listener) Addr() net.Addr { return l.addr }

// Dialer returns a function that connects the machine at from to the listeners on the WAN.
func (n *Network) Dialer(from string) func(context.Context, string) (net.Conn, error) {
	return func(_ context.Context, to string) (net.Conn, error) {
		return n.WAN.Pipe(from, to, func() (net.Conn, error) {
			if l, ok := n.listeners.Load(to); ok {
				return l.(*bufconn.Listener).Dial()
			}
			return nil, net.ErrClosed
		}), nil
	}
}

// Cut drops the messages in one direction. It does not affect the WAN.
func (n *Network) Cut(from, to string) { n.Memory.SetLink(from, to, transport.Link{Cut: true}) }

// Heal gives every link its normal delay.
func (n *Network) Heal() {
	for _, from := range n.Addresses {
		for _, to := range n.Addresses {
			n.Memory.SetLink(from, to, transport.Link{DelayMin: LinkDelay, DelayMax: LinkDelay})
		}
	}
	if n.WAN != nil {
		n.WAN.SetDelay(netproxy.Any, netproxy.Any, LinkDelay)
	}
}

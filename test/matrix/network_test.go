package matrix

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// linkDelay is the time that a message takes. It keeps virtual time going while a leader resends entries to a full follower.
const linkDelay = 5 * time.Millisecond

// network connects the machines in memory. Its addresses are only names: no socket is opened.
type network struct {
	addresses []string
	memory    *transport.Network
	// wan is nil, unless the machines use the TCP transport over pipes whose bandwidth can be limited.
	wan *netproxy.Network
	// listeners maps an address on the wan to its *bufconn.Listener.
	listeners sync.Map
}

func (n *network) open(addr string, logger *slog.Logger) (transport.Transport, error) {
	if n.wan == nil {
		return n.memory.Transport(addr), nil
	}
	l := bufconn.Listen(64 << 10)
	n.listeners.Store(addr, l)
	dial := func(_ context.Context, to string) (net.Conn, error) {
		return n.wan.Pipe(addr, to, func() (net.Conn, error) {
			if l, ok := n.listeners.Load(to); ok {
				return l.(*bufconn.Listener).Dial()
			}
			return nil, net.ErrClosed
		}), nil
	}
	return tcptransport.Listen(addr, tcptransport.WithListener(l), tcptransport.WithDialer(dial), tcptransport.WithLogger(logger))
}

// cut drops the messages in one direction. It does not affect the wan.
func (n *network) cut(from, to string) { n.memory.SetLink(from, to, transport.Link{Cut: true}) }

// heal gives every link its normal delay.
func (n *network) heal() {
	for _, from := range n.addresses {
		for _, to := range n.addresses {
			n.memory.SetLink(from, to, transport.Link{DelayMin: linkDelay, DelayMax: linkDelay})
		}
	}
	if n.wan != nil {
		n.wan.SetDelay(netproxy.Any, netproxy.Any, linkDelay)
	}
}

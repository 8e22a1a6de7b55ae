//go:build !baseline

package systems

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// jraftHost runs many groups on a node.Host. It uses the default options, except that MaxGroups is the number of groups
// in the benchmark.
type jraftHost struct {
	wire      wire
	addr      string
	groups    int
	transport transport.Transport
	host      *node.Host
	nodes     []*node.Node
}

func newJraftHost(w wire, addr string, groups int) (host, error) {
	return &jraftHost{wire: w, addr: addr, groups: groups}, nil
}

func (h *jraftHost) listen(id, dir string) (addr string, err error) {
	if h.transport, err = h.wire.listen(h.addr, id); err != nil {
		return "", err
	}
	h.host, err = node.NewHost(node.HostOptions{
		ID: raft.PeerID(id), Cluster: benchCluster, Dir: dir, Transport: h.transport,
		MaxGroups: h.groups,
	})
	return h.transport.Addr(), err
}

func (h *jraftHost) startGroup(group int, peers []control.Peer, m *machine) error {
	n, err := h.host.Start(node.Options{
		Group: raft.GroupID(fmt.Sprint("g", group)), Peers: voters(peers),
		Bootstrap: node.BootstrapIfEmpty, StateMachine: jraftMachine{m},
	})
	h.nodes = append(h.nodes, n)
	return err
}

func (h *jraftHost) leader(group int) (known, here bool) {
	s := h.nodes[group].Status()
	return s.Leader.ID != "", s.Role == node.Leader
}

func (h *jraftHost) applyTo(group int, cmd []byte) error {
	began := time.Now()
	_, err := h.nodes[group].Apply(context.Background(), cmd)
	if err == nil && time.Since(began) > dragonboatTimeout { // apply the same timeout as for dragonboat
		return context.DeadlineExceeded
	}
	return err
}

func (h *jraftHost) stop() error {
	return errors.Join(h.host.Stop(context.Background()), h.transport.Close())
}

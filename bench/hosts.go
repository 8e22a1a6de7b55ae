package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	dclient "github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// host is a library that runs a member of many groups in one process.
type host interface {
	listen(id, dir string) (addr string, err error)
	// startGroup is called for the groups 0, 1, 2 and so on.
	startGroup(group int, peers []peer, m *machine) error
	// leader reports whether a group's leader is known, and whether it is in this process.
	leader(group int) (known, here bool)
	applyTo(group int, cmd []byte) error
	stop() error
}

// jraftHost is node.Host with its defaults.
type jraftHost struct {
	wire      wire
	addr      string
	transport transport.Transport
	host      *node.Host
	nodes     []*node.Node
}

func (h *jraftHost) listen(id, dir string) (addr string, err error) {
	if h.transport, err = h.wire.listen(h.addr, id); err != nil {
		return "", err
	}
	h.host, err = node.NewHost(node.HostOptions{
		ID: raft.PeerID(id), Cluster: benchCluster, Dir: dir, Transport: h.transport,
	})
	return h.transport.Addr(), err
}

func (h *jraftHost) startGroup(group int, peers []peer, m *machine) error {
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
	if err == nil && time.Since(began) > dragonboatTimeout { // the same patience for both
		return context.DeadlineExceeded
	}
	return err
}

func (h *jraftHost) stop() error {
	return errors.Join(h.host.Stop(context.Background()), h.transport.Close())
}

// dragonboatHost has that library's default log, which groups share. Tan has files for each group.
type dragonboatHost struct {
	dragonboats
	sessions []*dclient.Session
}

func (h *dragonboatHost) listen(_, dir string) (string, error) {
	return h.open(dir, config.GetDefaultExpertConfig())
}

func (h *dragonboatHost) startGroup(group int, peers []peer, m *machine) error {
	h.sessions = append(h.sessions, h.host.GetNoOPSession(uint64(group+1)))
	return h.startShard(uint64(group+1), peers, m, true)
}

func (h *dragonboatHost) leader(group int) (known, here bool) {
	leader, _, known, err := h.host.GetLeaderID(uint64(group + 1))
	return err == nil && known, leader == h.replica
}

func (h *dragonboatHost) applyTo(group int, cmd []byte) error {
	return completed(h.host.Propose(h.sessions[group], cmd, dragonboatTimeout))
}

// Package hosttest runs Hosts with real directories on an in-memory network, for the tests of the tools that operate
// Hosts.
package hosttest

import (
	"bytes"
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Cluster is a set of Hosts. The state of each group is the concatenation of its commands. The command "panic" makes
// the state machine panic.
type Cluster struct {
	Hosts map[raft.PeerID]*node.Host

	t       testing.TB
	top     string
	network *transport.Network
	stops   map[raft.PeerID]func()
	states  map[*node.Node]*text
}

// New starts Hosts without groups.
func New(t testing.TB, ids ...raft.PeerID) *Cluster {
	c := &Cluster{
		Hosts: map[raft.PeerID]*node.Host{}, t: t, top: t.TempDir(), network: transport.NewNetwork(1),
		stops: map[raft.PeerID]func(){}, states: map[*node.Node]*text{},
	}
	for _, id := range ids {
		c.Start(id)
	}
	return c
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func addr(id raft.PeerID) string { return string(id) + ":7000" }

// Dir returns the directory of a Host.
func (c *Cluster) Dir(id raft.PeerID) string { return filepath.Join(c.top, string(id)) }

// Start starts a Host, and the groups that it has stored.
func (c *Cluster) Start(id raft.PeerID) {
	c.t.Helper()
	network := c.network.Transport(addr(id))
	h, err := node.NewHost(node.HostOptions{
		ID: id, Cluster: "shop", Dir: c.Dir(id), Transport: network,
		Logger: slog.New(slog.DiscardHandler),
	})
	c.must(err)
	c.Hosts[id], c.stops[id] = h, func() {
		c.must(h.Stop(context.Background()))
		c.must(network.Close())
	}
	c.t.Cleanup(c.stops[id])
	for g := range h.Stored() {
		c.startMember(id, node.Options{Group: g})
	}
}

// Stop stops Hosts.
func (c *Cluster) Stop(ids ...raft.PeerID) {
	for _, id := range ids {
		c.stops[id]()
	}
}

// Found bootstraps a new group on the given voters.
func (c *Cluster) Found(g raft.GroupID, voters ...raft.PeerID) {
	c.t.Helper()
	o := node.Options{Group: g, Bootstrap: node.BootstrapIfEmpty}
	for _, id := range voters {
		o.Peers = append(o.Peers, raft.Peer{ID: id, Addr: addr(id)})
	}
	for _, id := range voters {
		c.startMember(id, o)
	}
}

func (c *Cluster) startMember(id raft.PeerID, o node.Options) {
	c.t.Helper()
	state := &text{}
	o.StateMachine = state
	n, err := c.Hosts[id].Start(o)
	c.must(err)
	c.states[n] = state
}

// Member returns the member of a group on a Host, or nil.
func (c *Cluster) Member(id raft.PeerID, g raft.GroupID) *node.Node {
	n, _ := c.Hosts[id].Group(g)
	return n
}

// Apply commits a command to group g through the given Host, or fails the test.
func (c *Cluster) Apply(id raft.PeerID, g raft.GroupID, command string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	_, err := c.Member(id, g).Apply(ctx, []byte(command))
	c.must(err)
}

// State reads the state of a group.
func (c *Cluster) State(id raft.PeerID, g raft.GroupID) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	n := c.Member(id, g)
	state, err := node.Query(ctx, n, func() (string, error) { return c.states[n].String(), nil })
	c.must(err)
	return state
}

type text struct{ bytes.Buffer }

func (t *text) Apply(e raft.Entry) any {
	if string(e.Data) == "panic" {
		panic("as told")
	}
	t.Write(e.Data)
	return nil
}

func (t *text) Snapshot() (fsm.Saver, error) { return fsm.Bytes(bytes.Clone(t.Bytes())), nil }

func (t *text) Restore(r fsm.SnapshotReader) error {
	t.Reset()
	_, err := t.ReadFrom(r)
	return err
}

// Package service is the replicated counter: its state machine (machine.go), a member that runs it
// (member.go) and serves it over HTTP (http.go), and a client that survives failures (client.go).
package service

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// Cluster is the ID that all members share. They reject members of other clusters, which may contact them by mistake.
const Cluster = "counter"

// Options describe one member.
type Options struct {
	ID string
	// Addr is the host:port for the other members. By default, clients use that port plus 1000.
	Addr string
	// Dir is the directory for the log and the snapshots.
	Dir string
	// Peers are the initial members, the same list on all of them. Without Peers, the member waits to be added.
	Peers []raft.Peer
	// Bootstrap lets a member without data create a group on several machines. It is only for the first start.
	Bootstrap bool
	// TLS makes members authenticate each other. Beyond loopback, it must be set, if only to grpctransport.WithPlaintext.
	TLS grpctransport.Option
	// Dial connects to other members. The demonstration uses it to cut links. If it is nil, plain TCP is dialed.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	Log  *slog.Logger

	// HTTP lists the members that serve clients at another address than [HTTPAddr] returns.
	HTTP []raft.Peer
	// ElectionTimeout is the election timeout, or 0 for the library's default.
	ElectionTimeout time.Duration
	// SnapshotEvery is the number of entries between snapshots. With 0, the library decides by their size.
	SnapshotEvery int
}

// HTTPAddr returns where a member serves clients.
func (o Options) HTTPAddr(p raft.Peer) string {
	for _, listed := range o.HTTP {
		if listed.ID == p.ID {
			return listed.Addr
		}
	}
	return HTTPAddr(p.Addr)
}

// member is a running member.
type member struct {
	node    *node.Node
	counter *Counter
	options Options
}

// Run runs a member until ctx ends or it fails. After a crash the same call continues from what is
// in Dir.
func Run(ctx context.Context, o Options) (err error) {
	opts := []grpctransport.Option{
		grpctransport.WithCluster(Cluster),
		grpctransport.WithLogger(o.Log),
	}
	if o.TLS != nil {
		opts = append(opts, o.TLS)
	}
	if o.Dial != nil {
		opts = append(opts, grpctransport.WithDialer(o.Dial))
	}
	transport, err := grpctransport.Listen(o.Addr, opts...)
	if err != nil {
		return err
	}
	defer transport.Close()

	mode := node.BootstrapDefault
	if o.Bootstrap {
		mode = node.BootstrapIfEmpty
	}
	machine := &Counter{} // the state machine of machine.go, in a wrapper that also reads old data
	n, err := node.Start(node.Options{
		ID:           raft.PeerID(o.ID),
		Cluster:      Cluster,
		Dir:          o.Dir,
		Peers:        o.Peers,
		Bootstrap:    mode,
		StateMachine: machine,
		Transport:    transport,
		Logger:       o.Log,

		ElectionTimeout: o.ElectionTimeout,
		Snapshot: node.SnapshotPolicy{
			Entries:         o.SnapshotEvery,
			TrailingEntries: (o.SnapshotEvery + 9) / 10, // entries kept in the log for slow followers
		},
	})
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), StopTimeout)
		defer cancel()
		err = errors.Join(err, n.Stop(ctx)) // a leader hands over first, so that clients notice nothing
	}()

	listener, err := net.Listen("tcp", o.HTTPAddr(raft.Peer{ID: raft.PeerID(o.ID), Addr: o.Addr}))
	if err != nil {
		return err
	}
	m := &member{node: n, counter: machine, options: o}
	server := &http.Server{Handler: m.handler(), ReadHeaderTimeout: RequestTimeout}
	defer server.Close()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()

	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	case <-n.Done(): // the member failed, for instance because its disk did
		return n.Err()
	}
}

// These timeouts limit how long a member spends on a request, and on shutting down.
const (
	RequestTimeout = 2 * time.Second  // for an increment or a read
	ChangeTimeout  = 30 * time.Second // for a change of the membership: new members have to catch up
	StopTimeout    = 3 * time.Second
)

const httpPorts = 1000 // the offset from a member's Raft port to its HTTP port

// HTTPAddr derives a member's default HTTP address from its Raft address, by adding a fixed offset to the port. So the
// example needs no separate list of HTTP addresses.
func HTTPAddr(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	n, _ := strconv.Atoi(port)
	return net.JoinHostPort(host, strconv.Itoa(n+httpPorts))
}

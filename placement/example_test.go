package placement_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// empty stands for your state machine.
type empty struct{}

func (empty) Apply(raft.Entry) any             { return "applied" }
func (empty) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (empty) Restore(fsm.SnapshotReader) error { return nil }

// A drain moves every replica off a process. The two processes are Hosts in one program here.
func ExampleCluster_Drain() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)

	var cluster placement.Cluster
	network, hosts := transport.NewNetwork(1), map[string]*node.Host{}
	for _, id := range []string{"n1", "n2"} {
		t := network.Transport(id + ":7000")
		defer t.Close()
		host, err := node.NewHost(node.HostOptions{
			ID: raft.PeerID(id), Dir: filepath.Join(dir, id), Transport: t,
		})
		if err != nil {
			panic(err)
		}
		defer host.Stop(ctx)
		start := func(o node.Options) (*node.Node, error) {
			o.StateMachine = empty{}
			return host.Start(o)
		}
		server := httptest.NewServer(admin.HostHandler(host,
			admin.WithReplicas(admin.Replicas{Start: start}),
			admin.WithAuthorize(func(*http.Request) error { return nil }))) // check a password here
		defer server.Close()
		hosts[id], cluster.Addrs = host, append(cluster.Addrs, server.URL)
	}
	n, err := hosts["n1"].Start(node.Options{
		Group: "acme", StateMachine: empty{},
		Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}}, Bootstrap: node.BootstrapIfEmpty,
	})
	if err != nil {
		panic(err)
	}
	if _, err := n.Read(ctx); err != nil { // a plan skips a group that has no leader yet
		panic(err)
	}

	plan, err := cluster.Drain(ctx, "n1") // changes nothing
	if err != nil {
		panic(err)
	}
	fmt.Println(cluster.Run(ctx, plan, nil))
	for _, id := range []string{"n1", "n2"} {
		_, has := hosts[id].Group("acme")
		fmt.Println(id, "has acme:", has)
	}
	// Output:
	// <nil>
	// n1 has acme: false
	// n2 has acme: true
}

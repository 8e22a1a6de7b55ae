package main

import (
	"flag"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

var groups = flag.String("groups", "", "the groups that the first voters found")

// A Host uses TCP, so that both transports are upgraded. Clients name their group in the URL.
func main() {
	flag.Parse()
	network := must(tcptransport.Listen(*addr, tcptransport.WithLogger(logger)))
	defer network.Close()
	host := must(node.NewHost(node.HostOptions{
		ID: raft.PeerID(*id), Cluster: cluster, Dir: *dir, Transport: network, Logger: logger,
		ElectionTimeout: electionTimeout,
	}))
	var services sync.Map
	start := func(o node.Options) (*node.Node, error) {
		state := newCounters()
		o.StateMachine, o.Snapshot = state, snapshots
		n, err := host.Start(o)
		if err == nil {
			services.Store(string(o.Group), handler(n, state))
		}
		return n, err
	}

	stored, founders := slices.Collect(host.Stored()), must(raft.ParsePeers(*peers))
	for _, g := range stored {
		must(start(node.Options{Group: g}))
	}
	if len(stored) == 0 && slices.Contains(founders, raft.Peer{ID: host.ID(), Addr: *addr}) {
		for g := range strings.SplitSeq(*groups, ",") {
			must(start(node.Options{
				Group: raft.GroupID(g), Peers: founders, Bootstrap: node.BootstrapIfEmpty,
			}))
		}
	}
	byGroup := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if service, ok := services.Load(r.FormValue("group")); ok {
			service.(http.Handler).ServeHTTP(w, r)
		} else {
			http.Error(w, "NOT APPENDED: there is no such group here", http.StatusNotFound)
		}
	})
	replicas := admin.WithReplicas(admin.Replicas{Start: start})
	serve(admin.HostHandler(host, everybody, replicas), byGroup, host.Stop)
}

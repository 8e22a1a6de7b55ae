package main

import (
	"flag"
	"path/filepath"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

var store = flag.String("store", "segments", "segments or bbolt")

func main() {
	flag.Parse()
	o := memberOptions()
	defer o.Transport.Close()
	o.Peers = must(raft.ParsePeers(*peers))
	if *store == "bbolt" {
		s := must(boltlog.Open(filepath.Join(*dir, "log.db"),
			boltlog.Options{Cluster: o.Cluster, Peer: o.ID}))
		defer s.Close()
		o.Store = s
	}
	n := must(node.Start(o))
	serve(admin.Handler(n, everybody), handler(n, o.StateMachine.(*counters)), n.Stop)
}

package main

import (
	"flag"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

func main() {
	flag.Parse()
	o := memberOptions(grpctransport.WithCompression())
	defer o.Transport.Close()
	o.Peers = must(raft.ParsePeers(*peers))
	n := must(node.Start(o))
	serve(admin.Handler(n, everybody), handler(n, o.StateMachine.(*counters)), n.Stop)
}

package main

import (
	"flag"
	"fmt"
	"net/http"
	"path/filepath"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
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
	mux := http.NewServeMux()
	mux.Handle("/", handler(n, o.StateMachine.(*counters)))
	mux.HandleFunc("GET /discarded", func(w http.ResponseWriter, _ *http.Request) {
		var discarded uint64
		for _, peer := range o.Transport.(*grpctransport.Transport).Stats().Peers {
			discarded += peer.Refused
		}
		fmt.Fprint(w, discarded)
	})
	serve(admin.Handler(n, everybody), mux, n.Stop)
}

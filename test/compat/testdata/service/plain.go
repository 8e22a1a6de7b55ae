package main

import (
	"flag"
	"fmt"
	"net/http"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This program also needs once.go or once_by_request.go.
func main() {
	flag.Parse()
	o := memberOptions()
	defer o.Transport.Close()
	o.Peers = must(raft.ParsePeers(*peers))
	// A leader must outlast the pauses of a busy machine for several seconds.
	o.ElectionTimeout, o.SuspicionTimeout = 2*time.Second, 2*time.Second
	n := must(node.Start(o))

	mux := http.NewServeMux()
	mux.Handle("/", handler(n, o.StateMachine.(*counters)))
	mux.HandleFunc("POST /keys/{key}", func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Idempotency-Key", r.PathValue("key"))
		result, err := n.Apply(r.Context(), []byte(r.PathValue("key")), once(r)...)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, result.Value)
	})
	serve(admin.Handler(n, everybody), mux, n.Stop)
}

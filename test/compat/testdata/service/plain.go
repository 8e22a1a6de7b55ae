package main

import (
	"flag"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// slowable is a state machine that a request can make slow.
type slowable struct {
	*counters
	slow atomic.Bool
}

func (s *slowable) Apply(e raft.Entry) any {
	if s.slow.Load() {
		time.Sleep(50 * time.Millisecond)
	}
	return s.counters.Apply(e)
}

// This program also needs once.go, once_by_request.go or once_ignored.go.
func main() {
	flag.Parse()
	o, state := memberOptions(), &slowable{counters: newCounters()}
	defer o.Transport.Close()
	o.Peers, o.StateMachine = must(raft.ParsePeers(*peers)), state
	// A leader must outlast the pauses of a busy machine for several seconds.
	o.ElectionTimeout, o.SuspicionTimeout = 2*time.Second, 2*time.Second
	n := must(node.Start(o))

	mux := http.NewServeMux()
	mux.Handle("/", handler(n, state.counters))
	mux.HandleFunc("POST /slow", func(http.ResponseWriter, *http.Request) { state.slow.Store(true) })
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

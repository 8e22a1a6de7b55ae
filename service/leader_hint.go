package service

import (
	"net/http"
	"sync/atomic"

	"github.com/jraft-go/jraft/node"
)

// preferredHeader is the response header with which a leader asks package client to send writes directly to it.
const preferredHeader = "Raft-Preferred"

// maxPreferredWrites is the number of concurrent writes above which a leader stops asking clients to contact it
// directly. Going through followers is then cheaper: they share the cost of HTTP and TLS, and forward in large batches.
const maxPreferredWrites = 128

// withLeaderHint adds a response header that asks clients to send writes to n, if n leads and is neither busy nor
// shutting down.
func (s *Server) withLeaderHint(n *node.Node, routes http.Handler) http.Handler {
	var writes atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			defer writes.Add(-1)
			if writes.Add(1) <= maxPreferredWrites && !s.draining.Load() && n.Status().Role == node.Leader {
				w.Header().Set(preferredHeader, "true")
			}
		}
		routes.ServeHTTP(w, r)
	})
}

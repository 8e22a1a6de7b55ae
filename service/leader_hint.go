package service

import (
	"net/http"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/net/leaderheader"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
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
			if writes.Add(1) <= maxPreferredWrites && !s.draining.Load() && handle.Open(n).Status().Role == node.Leader {
				w.Header().Set(preferredHeader, "true")
			}
		}
		routes.ServeHTTP(w, r)
	})
}

// withGroupHints makes the responses of a cluster's process say who leads the group that the client has named. A client
// learns that only if the route has called the group, and so nothing about the groups that it may not use.
func withGroupHints(self raft.PeerID, routes http.Handler) http.Handler {
	own := leaderheader.TagOf(string(self))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if group := r.Header.Get(leaderheader.Name); group != "" {
			// The route may pass the request on to another service.
			r.Header.Del(leaderheader.Name)
			response := responseOf(w)
			response.route.Hint.Group, response.ownTag = group, own
			// The route may write nothing.
			defer response.nameLeader()
		}
		routes.ServeHTTP(w, r)
	})
}

// nameLeader adds the header that [withGroupHints] has prepared. It must be called before the headers are sent.
func (r *response) nameLeader() {
	if r.ownTag != 0 {
		r.Header().Set(leaderheader.Name, leaderheader.Format(r.ownTag, leaderheader.TagOf(string(r.route.Hint.Leader()))))
		r.ownTag = 0
	}
}

package service

import (
	"net/http"
	"sync"
)

// Package client sends attemptHeader with a request that it will not repeat while a route is still running it. It asks
// whether that is so by sending the same ID in runningHeader. See docs/internals/FORMAT.md.
const (
	attemptHeader = "Raft-Attempt"
	runningHeader = "Raft-Running"
)

// attempts has the IDs of the requests that the program's routes are running.
type attempts struct{ running sync.Map }

// track wraps the program's routes.
func (a *attempts) track(routes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id := r.Header.Get(attemptHeader); id != "" {
			a.running.Store(id, struct{}{})
			defer a.running.Delete(id)
		}
		routes.ServeHTTP(w, r)
	})
}

// confirmAttempt tells a client whether to keep waiting. On an unready member, the route may be waiting in vain.
func (s *Server) confirmAttempt(w http.ResponseWriter, id string) {
	if _, runs := s.attempts.running.Load(id); runs && !s.readiness.failing.Load() {
		w.Header().Set(runningHeader, id)
	}
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusNoContent)
}

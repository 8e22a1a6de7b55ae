package service

import (
	"errors"
	"net/http"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/operate/audit"
)

const metricsPath = adminPath + "/metrics"

// handleMetrics sets up the metrics route, with the handler that Config.Metrics returns for the backend. If the backend
// is nil, only process-level metrics are served.
func (s *Server) handleMetrics(b Backend) {
	if s.config.Metrics == nil {
		return
	}
	metrics, log := s.config.Metrics(b), audit.New(s.config.log())
	guarded := func(w http.ResponseWriter, r *http.Request) {
		var err error
		if !hasPassword(r, s.config.MetricsPassword) {
			err = s.guard().authorize(r)
		}
		if err != nil {
			log.Refusal(r, err)
		}
		switch {
		case errors.Is(err, admin.ErrPassword):
			w.Header().Set("WWW-Authenticate", `Basic realm="raft"`)
			fail(w, Error(http.StatusUnauthorized, err.Error()))
		case err != nil:
			fail(w, Error(http.StatusForbidden, err.Error()))
		default:
			metrics.ServeHTTP(w, r)
		}
	}
	s.metrics.Store(new(http.StripPrefix(adminPath, http.HandlerFunc(guarded))))
}

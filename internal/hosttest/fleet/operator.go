package fleet

import (
	"errors"
	"net/http"
	"net/http/httptest"

	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// Operator returns a placement.Cluster that talks to the given processes, or by default to all that are running now.
func (f *Fleet) Operator(ids ...raft.PeerID) placement.Cluster {
	if ids == nil {
		ids = f.Running()
	}
	c := placement.Cluster{Client: &http.Client{Transport: f}}
	for _, id := range ids {
		c.Addrs = append(c.Addrs, "http://"+string(id))
	}
	return c
}

// RoundTrip passes a request for http://ID/ to the admin handler of that process. Wrap it to drop, delay or repeat
// requests.
func (f *Fleet) RoundTrip(r *http.Request) (*http.Response, error) {
	p := f.Process(raft.PeerID(r.URL.Host))
	if p == nil || r.Context().Err() != nil {
		return nil, errors.New("no connection")
	}
	served := r.Clone(r.Context())
	if r.GetBody != nil {
		served.Body, _ = r.GetBody() // can't fail: the body is in memory
	}
	w := httptest.NewRecorder()
	p.handler.ServeHTTP(w, served)
	return w.Result(), nil
}

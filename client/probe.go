package client

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/jraft-go/jraft/internal/net/groupheader"
)

const probePath = "/raft/readyz"

// startProbes begins a probe of each member that is due for one. Requests call it, so a Transport that is not
// in use has no goroutine and sends nothing.
func (t *Transport) startProbes() {
	m := t.members
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.all) == 1 {
		return // the only URL gets every request anyway
	}
	for _, member := range m.all {
		h := &member.health
		readmits := h.hasFailed() && !time.Now().Before(h.probeAt)
		if (!readmits && !member.unsurveyed) || h.cancelProbe != nil {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), t.attemptTimeout())
		h.cancelProbe = cancel
		go func() {
			defer cancel()
			m.noteProbe(member, t.probe(ctx, member, http.Header{}), readmits)
		}()
	}
}

// probe returns a member's response to GET /raft/readyz with its body closed, or nil if there is no response.
func (t *Transport) probe(ctx context.Context, member *member, header http.Header) *http.Response {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, member.url.String()+probePath, nil)
	if err != nil {
		return nil
	}
	r.Header = header
	r.Header.Set(groupheader.Shared, groupheader.Any)
	response, err := t.pool().RoundTrip(r)
	if err != nil {
		return nil
	}
	if response.Body != nil {
		_, _ = io.CopyN(io.Discard, response.Body, smallBody) // so that the connection can be used again
		_ = response.Body.Close()
	}
	return response
}

// noteProbe records the result of [Transport.probe]. Any status below 500 passes, because a gateway may hide the route,
// and a server of the program's own may lack it. readmits is false if the probe has only asked for the member's group.
func (m *members) noteProbe(member *member, response *http.Response, readmits bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := &member.health
	h.cancelProbe = nil
	if member.unsurveyed {
		m.noteSurvey(member, response)
	}
	m.identify(member, response, member.stranger)
	switch {
	case member.stranger:
		h.failingSince, h.behind = cmp.Or(h.failingSince, time.Now()), false
		h.penalize(min(time.Since(h.failingSince), maxProbePause))
	case !readmits:
	case response != nil && response.StatusCode < http.StatusInternalServerError && !isBehind(response):
		h.clear()
	case response != nil && h.behind:
		h.penalize(leastPenalty)
	case h.hasFailed():
		// Probes alone raise the penalty only a little, because an unready member may still serve requests.
		h.penalize(min(time.Since(h.failingSince), maxProbePause))
	}
}

func (m *members) cancelProbes() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, h := range m.all {
		if h.cancelProbe != nil {
			h.cancelProbe()
		}
	}
}

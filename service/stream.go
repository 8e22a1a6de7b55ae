package service

import (
	"context"
	"net/http"
)

// StreamContext returns the context for a response that is meant to last, such as a stream of
// events. Unlike the request's own context, it does not end after [Config].RequestTimeout. It ends
// when the client leaves, when the handler returns, or when a shutdown has finished draining.
// From that point of a shutdown on, a write that blocks for a second drops the client.
//
//	for jobs, err := range list.Watch(service.StreamContext(r), n, Filter{}) { ... }
//
// It also lifts [Config].RequestBodyLimit, for a route that takes large uploads. Such a route sets
// its own limit with [http.MaxBytesReader], and its own time for reading with
// [http.ResponseController].
//
// For a request that did not come through a [Server], it returns the request's context.
func StreamContext(r *http.Request) context.Context {
	ends, ok := r.Context().Value(streamKey{}).(*streamEnds)
	if !ok {
		return r.Context()
	}
	if ends.body != nil {
		ends.body.lifted.Store(true)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	forget := context.AfterFunc(ends.server, func() {
		cancel()
		ends.response.hurry(r)
	})
	context.AfterFunc(ends.request, func() {
		forget()
		cancel()
	})
	return ctx
}

// streamKey is the key of the [streamEnds] in the context of a request.
type streamKey struct{}

// streamEnds has the contexts whose cancellation ends a streaming response: the request's original context, and a
// server context that is canceled at shutdown. Neither is subject to Config.RequestTimeout.
type streamEnds struct {
	request, server context.Context
	body            *requestBody // nil if the request has no body
	response        *response
	readiness       *readiness
	// wasEncoded is true if the request has arrived with the header Content-Encoding.
	wasEncoded bool
	// sentMembers is the list of members in the response's header. It is empty if the header has none.
	sentMembers string
}

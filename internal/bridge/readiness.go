package bridge

import "context"

// ReadinessCheck returns why /readyz would fail now, or nil.
type ReadinessCheck func(context.Context) error

// Readiness lets package service get the check behind the route /readyz of an admin handler. It can't send a request
// for that route, because the program may have wrapped the handler in middleware.
//
// Readiness has no exported method, so embedding it adds nothing to a public API.
type Readiness struct{ receive func(ReadinessCheck) }

func (r *Readiness) readiness() *Readiness { return r }

// ReadinessHolder is implemented by any type that embeds [Readiness].
type ReadinessHolder interface{ readiness() *Readiness }

// WithReadinessReceiver returns an admin.Option that passes the new handler's check to receive.
func WithReadinessReceiver[Option ~func(H), H ReadinessHolder](receive func(ReadinessCheck)) Option {
	return func(h H) { h.readiness().receive = receive }
}

// ShareReadiness passes a handler's check to the function of [WithReadinessReceiver], if the handler has that option.
func ShareReadiness(h ReadinessHolder, check ReadinessCheck) {
	if receive := h.readiness().receive; receive != nil {
		receive(check)
	}
}

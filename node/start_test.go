package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// eager is a transport that has a request for a member as soon as that is registered.
type eager struct {
	transport.Transport
	registered func(transport.Server)
}

func (e *eager) install(b *box) { e.Transport, b.options.Transport = b.options.Transport, e }

func (e *eager) Register(m transport.Member, h transport.Handler) error {
	err := e.Transport.Register(m, h)
	if s, ok := h.(transport.Server); ok && err == nil && m.Group != liveness.Group {
		e.registered(s)
	}
	return err
}

func TestRequestDuringStart(t *testing.T) {
	var link eager
	inRack(t, 1, func(t *testing.T, r *rack) {
		var err error
		link.registered = func(s transport.Server) {
			_, _, err = s.Serve(t.Context(), &transport.Request{Kind: transport.SnapshotRequest, From: "x"})
		}
		r.found("g")
		require.ErrorIs(t, err, raft.ErrNotAllowed)
	}, link.install)
}

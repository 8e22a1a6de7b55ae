package mesh

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// ServeCall decodes a request, and dispatches it to the addressed member through [transport.Registry.Serve]. The reply
// is passed to the callback. If ServeCall returns an error, the caller must send that error to the peer.
func (t *Transport) ServeCall(ctx context.Context, r *Remote, wire []byte,
	send func(ctx context.Context, reply []byte, release func()) error) error {
	req, err := transport.DecodeRequest(wire)
	if err != nil {
		return err
	}
	if !r.allows(req.From) {
		return fmt.Errorf("%w: it does not name %s", ErrIdentity, req.From)
	}
	if p := r.peerOf(t, remoteMember{req.Group, req.From}); p != nil && r.process != "" {
		p.expected.noteSpeaker(r.process, req.From)
	}
	if !t.enter() {
		return fmt.Errorf("%w: the peer is shutting down", transport.ErrNoMember)
	}
	defer t.wg.Done()
	// Set a timeout, because a peer that died without closing its connection never cancels the call.
	ctx, cancel := context.WithTimeout(ctx, t.o.Times.Call)
	defer cancel()
	defer context.AfterFunc(t.serving, cancel)()
	return t.registry.Serve(ctx, &req, func(reply []byte, release func()) error {
		if len(reply) > t.o.MaxMessageBytes {
			release()
			return fmt.Errorf("%w: reply of %d bytes, at most %d are allowed", raft.ErrTooLarge,
				len(reply), t.o.MaxMessageBytes)
		}
		if req.Kind == transport.SnapshotRequest && r.compresses {
			encoded, releaseEncoded := encodeReply(reply)
			release()
			return send(ctx, encoded, releaseEncoded)
		}
		return send(ctx, reply, release)
	})
}

package mesh

import (
	"context"
	"fmt"
	"time"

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
	if err := t.checkCaller(r, &req); err != nil {
		return err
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

// checkCaller records that the remote process acts as the request's sender, or refuses the request.
//
// An admin request has no life ID, so a leader would also make a change for a member of another deployment. Therefore
// the request is refused if its process is unknown, while another process acts as the sender, or while this process keeps
// streams to the sender's address. The sender retries, and a restarted member is known as soon as it has a stream.
func (t *Transport) checkCaller(r *Remote, req *transport.Request) error {
	p := r.peerOf(t, remoteMember{req.Group, req.From})
	if p == nil {
		return nil
	}
	if req.Kind == transport.AdminRequest && !p.expected.isSpeaker(r.process) {
		own, _ := t.members.introduce(req.Group)
		isKept := t.kept.find(req.Group, req.From) != nil
		if own.life != 0 && (isKept || p.expected.hasRival(r.process, req.From, time.Now().Add(-t.o.Times.Silence))) {
			return fmt.Errorf("%w: the request has reached a group whose %s is another process; check that the address "+
				"does not lead to another deployment", transport.ErrNoMember, req.From)
		}
	}
	p.expected.noteSpeaker(r.process, req.From)
	return nil
}

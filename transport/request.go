package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Limits of [Transport].Call.
const (
	// MaxRequestBytes is the size of the largest request body.
	MaxRequestBytes = 64 << 10
	// MaxConcurrentRequests is how many requests of one kind a member serves at once. A request counts until its
	// reply has been sent. The same limit applies to the snapshot requests of a whole process; for each other kind, a
	// process serves up to 1,024. Further requests fail with [raft.ErrBusy].
	MaxConcurrentRequests = 16
	// MaxCallTime bounds one call, whatever its context allows.
	MaxCallTime = 30 * time.Second
)

// [Transport].Call wraps the following errors. It may also return the error of its context, [raft.ErrBusy] (try again
// later), [raft.ErrStopped] (the local transport was closed), [raft.ErrWrongCluster], [raft.ErrTooLarge] and
// [raft.ErrCorrupt].
var (
	// ErrUnreachable means that no reply arrived. The peer may still have received the request. If the connection
	// broke while it carried the request, the error also wraps [io.ErrUnexpectedEOF].
	ErrUnreachable = errors.New("peer unreachable")
	// ErrNoMember means that the process at the address is not running the member now.
	ErrNoMember = errors.New("no such member at this address")
	// ErrNoServer means that the member's handler is not a [Server].
	ErrNoServer = errors.New("member does not serve requests")
	// ErrServe means that the member's [Server] returned an error, whose text is appended.
	ErrServe = errors.New("peer failed to serve the request")
)

// Request is a request from one member to another, which is sent with [Transport].Call.
type Request struct {
	Cluster string
	Group   raft.GroupID
	From    raft.PeerID
	To      raft.PeerID
	Kind    RequestKind
	Body    []byte // up to MaxRequestBytes

	// ReplyBuffer is memory for the reply. The transport allocates when the reply does not fit in its
	// capacity. It is not sent.
	ReplyBuffer []byte
}

// RequestKind says what a request asks for: a snapshot chunk, an admin operation, or to join a group.
type RequestKind uint8

const (
	// SnapshotRequest asks for a chunk of a snapshot.
	SnapshotRequest RequestKind = iota
	// AdminRequest asks the leader to change the membership or to transfer leadership.
	AdminRequest
	// JoinRequest comes from a process that is looking for its group; see package autopilot. That process knows only
	// an address, so To may be empty. The request then goes to whichever member is registered for the group.
	JoinRequest
)

// maxSmallRequests is how many admin requests, and how many join requests, a process serves at once. The limit is
// high because they use little memory while they wait for their groups.
const maxSmallRequests = 1024

func (k RequestKind) processLimit() int32 {
	if k == SnapshotRequest {
		return MaxConcurrentRequests
	}
	return maxSmallRequests
}

// requestCounts counts the requests in progress by kind, so that no kind crowds out another.
type requestCounts [JoinRequest + 1]atomic.Int32

func (c *requestCounts) of(k RequestKind) *atomic.Int32 { return &c[min(k, JoinRequest)] }

func tooManyRequests(limit int32) error {
	return fmt.Errorf("transport: %w: %d requests are in progress", raft.ErrBusy, limit)
}

func (r *Request) isFor(m Member) bool {
	return r.Cluster == m.Cluster && (r.To == m.ID || (r.To == "" && r.Kind == JoinRequest))
}

// MaxEncodedRequestBytes is the largest size of a result of [EncodeRequest].
const MaxEncodedRequestBytes = minBytes + 4*raft.MaxIDBytes + MaxRequestBytes

// EncodeRequest returns the request's encoding. An error wraps [raft.ErrTooLarge].
func EncodeRequest(r *Request) ([]byte, error) {
	if len(r.Body) > MaxRequestBytes {
		return nil, fmt.Errorf("%w: request of %d bytes, at most %d are allowed", raft.ErrTooLarge,
			len(r.Body), MaxRequestBytes)
	}
	// A request has the same wire layout as a message, with term 0 and a kind byte of kindRequest + r.Kind.
	n := minBytes + len(r.Cluster) + len(r.Group) + len(r.From) + len(r.To) + len(r.Body)
	b := append(make([]byte, 0, n), WireVersion, kindRequest+byte(r.Kind), 0, 0, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, 0)
	b = appendID(appendID(b, r.Cluster), string(r.Group))
	b = appendID(appendID(b, string(r.From)), string(r.To))
	b = append(b, r.Body...)
	binary.LittleEndian.PutUint32(b[headAt:], uint32(len(b)))
	return binary.LittleEndian.AppendUint32(b, raft.Checksum(b)), nil
}

// DecodeRequest decodes the result of [EncodeRequest]. The request's body refers to b's memory. The errors are the
// same as for [Decode].
func DecodeRequest(b []byte) (Request, error) {
	head, rest, err := decodeHead(b)
	if err != nil {
		return Request{}, err
	}
	m, body, err := decodeEnvelope(head, nil)
	kind := b[kindAt]
	switch {
	case err != nil:
		return Request{}, err
	case kind < kindRequest:
		return Request{}, corrupt("message of kind %d instead of a request", kind)
	case kind > kindRequest+byte(JoinRequest):
		return Request{}, fmt.Errorf("%w: request of kind %d", ErrUnknownKind, kind-kindRequest)
	case m.Term != 0 || len(rest) > 0 || len(body) > MaxRequestBytes:
		return Request{}, corrupt("invalid request: body of %d bytes, term %d, %d trailing bytes", len(body), m.Term,
			len(rest))
	}
	return Request{Cluster: m.Cluster, Group: m.Group, From: m.From, To: m.To,
		Kind: RequestKind(kind - kindRequest), Body: body}, nil
}

// Serve passes a request to the handler of the receiving member, and passes the reply to send. It returns the errors
// described at [Transport].Call, or the error from send.
//
// The request counts against [MaxConcurrentRequests] until send returns, so send must wait, for a limited time, until
// the peer has the reply. send must also make sure that release is called when the transport no longer refers to the
// reply, which may be after send has returned.
func (r *Registry) Serve(ctx context.Context, req *Request,
	send func(reply []byte, release func()) error) error {
	reg, err := r.receiver(req)
	if err != nil {
		return err
	}
	server, ok := reg.handler.(Server)
	if !ok {
		return fmt.Errorf("transport: group %s, member %s: %w", req.Group, req.To, ErrNoServer)
	}
	ofProcess, ofMember := r.requests.of(req.Kind), reg.requests.of(req.Kind)
	defer ofMember.Add(-1)
	if ofMember.Add(1) > MaxConcurrentRequests {
		return tooManyRequests(MaxConcurrentRequests)
	}
	defer ofProcess.Add(-1)
	if limit := req.Kind.processLimit(); ofProcess.Add(1) > limit {
		return tooManyRequests(limit)
	}
	reply, release, err := reg.serve(ctx, server, req)
	if err != nil {
		return err
	}
	if release == nil {
		release = func() {}
	}
	return send(reply, release)
}

// receiver returns the registration of the member that a request is for. It checks the cluster first, so that a peer
// from another cluster learns nothing about the members.
func (r *Registry) receiver(req *Request) (*registration, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.pinned && req.Cluster != r.cluster {
		return nil, fmt.Errorf("transport: %w: request for cluster %.64q, this process belongs to %q",
			raft.ErrWrongCluster, req.Cluster, r.cluster)
	}
	reg := r.members[req.Group]
	if reg == nil || !req.isFor(reg.member) {
		return nil, fmt.Errorf("transport: group %s, member %s: %w", req.Group, req.To, ErrNoMember)
	}
	return reg, nil
}

// serve calls the handler's Serve, unless the member was unregistered.
func (reg *registration) serve(ctx context.Context, server Server, req *Request) ([]byte, func(),
	error) {
	if !reg.enter() {
		return nil, nil, fmt.Errorf("transport: group %s, member %s: %w", req.Group, req.To, ErrNoMember)
	}
	defer reg.serving.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(reg.ctx, cancel)()
	reply, release, err := server.Serve(ctx, req)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %v", ErrServe, err)
	}
	return reply, release, nil
}

// enter registers a call of the handler's Serve method, or returns false if the member is unregistered. The caller must
// call reg.serving.Done afterwards.
//
// Serve may take long, so it must not run under reg.mu. An Unregister that waited for that lock would block the
// delivery of messages.
func (reg *registration) enter() bool {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if !reg.ended {
		reg.serving.Add(1)
	}
	return !reg.ended
}

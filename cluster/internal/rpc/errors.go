package rpc

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// sentinels maps wire names to the errors that errors.Is recognizes across all endpoints.
var sentinels = map[string]error{
	"not-leader": raft.ErrNotLeader, "no-leader": raft.ErrNoLeader,
	"leadership-lost": raft.ErrLeadershipLost, "transferring": raft.ErrTransferring,
	"term-changed": raft.ErrTermChanged, "session-expired": raft.ErrSessionExpired,
	"busy": raft.ErrBusy, "too-large": raft.ErrTooLarge, "disk-full": raft.ErrDiskFull,
	"stopped": raft.ErrStopped, "failed": raft.ErrFailed, "removed": raft.ErrRemoved,
	"change-in-progress": raft.ErrChangeInProgress, "configuration-stale": raft.ErrConfigurationStale,
	"bad-configuration": raft.ErrBadConfiguration, "catch-up": raft.ErrCatchUp,
	"not-electable": raft.ErrNotElectable, "quorum-available": raft.ErrQuorumAvailable,
	"compacted": raft.ErrCompacted, "corrupt": raft.ErrCorrupt, "lost-log": raft.ErrLostLog,
	"diverged": raft.ErrDiverged, "format": raft.ErrFormat, "version": raft.ErrVersion,
	"wrong-cluster": raft.ErrWrongCluster, "not-allowed": raft.ErrNotAllowed,
	"deadline": context.DeadlineExceeded, "canceled": context.Canceled,
	"unsupported": errors.ErrUnsupported, "reply-dropped": ErrReplyDropped,
	"not-served": ErrNotServed, "no-answer": ErrNoAnswer, "interrupted": ErrInterrupted,
}

// The first byte of an encoded error says whether the error is a *raft.Error, wraps one, or neither.
const (
	shapePlain   = 0
	shapeRaft    = 1
	shapeWrapped = 2
)

// maxTextBytes is the length at which an error's text is truncated.
const maxTextBytes = 4 << 10

type errorCodec struct {
	sentinels map[string]error
	// names holds the sorted keys of the sentinels map.
	names []string
}

func newErrorCodec(own map[string]error) errorCodec {
	all := maps.Clone(sentinels)
	maps.Copy(all, own)
	return errorCodec{all, slices.Sorted(maps.Keys(all))}
}

func (c errorCodec) encode(err error) []byte {
	b := []byte{shapePlain}
	if e, ok := errors.AsType[*raft.Error](err); ok && e.Err != nil {
		b[0] = shapeWrapped
		if err == error(e) {
			b[0], err = shapeRaft, e.Err
		}
		b = append(b, byte(e.Outcome))
		for _, s := range []string{e.Op, string(e.Group), string(e.Leader.ID), e.Leader.Addr} {
			b = AppendBytes(b, s)
		}
	}
	text := err.Error()
	b = AppendBytes(b, text[:min(len(text), maxTextBytes)])
	for _, name := range c.names {
		if errors.Is(err, c.sentinels[name]) {
			b = AppendBytes(b, name)
		}
	}
	return b
}

// decode reconstructs a peer's error from b. If b is malformed, it returns a parse error.
func (c errorCodec) decode(b []byte) error {
	r := Fields{Rest: b}
	cause := &remoteError{}
	e := &raft.Error{}
	shape := r.Byte()
	if shape != shapePlain {
		if o := raft.Outcome(r.Byte()); o <= raft.Committed {
			e.Outcome = o
		}
		e.Op, e.Group = string(r.Bytes()), raft.GroupID(r.Bytes())
		e.Leader = raft.Peer{ID: raft.PeerID(r.Bytes()), Addr: string(r.Bytes())}
	}
	cause.text = string(r.Bytes())
	for len(r.Rest) > 0 {
		if sentinel := c.sentinels[string(r.Bytes())]; sentinel != nil {
			cause.wrapped = append(cause.wrapped, sentinel)
		}
	}
	e.Err = callerr.FromPeer(cause)
	switch {
	case r.Err() != nil:
		return r.Err()
	case shape == shapePlain:
		return e.Err
	case shape == shapeRaft:
		return e
	}
	return &remoteError{e.Err.Error(), []error{e}}
}

// remoteError is an error of another process.
type remoteError struct {
	text    string
	wrapped []error
}

func (e *remoteError) Error() string   { return e.text }
func (e *remoteError) Unwrap() []error { return e.wrapped }

package mesh

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// These errors are reasons for rejecting or ending an incoming stream. They reach the peer only as text.
var (
	ErrNoCluster = errors.New("no member is registered yet, so the cluster is unknown")
	ErrShutdown  = errors.New("the peer is shutting down")
	ErrNoPing    = errors.New("no ping arrived on this stream")
)

// reasons lists the errors that a peer can still match with errors.Is after they have been sent to it, each with its
// name on the wire.
var reasons = []struct {
	name string
	err  error
}{
	{"cluster", raft.ErrWrongCluster},
	{"identity", ErrIdentity},
	{"version", transport.ErrWireVersion},
	// The errors from here on occur only for Transport.Call, and not for message streams.
	{"busy", raft.ErrBusy},
	{"size", raft.ErrTooLarge},
	{"member", transport.ErrNoMember},
	{"server", transport.ErrNoServer},
	{"failed", transport.ErrServe},
}

// EncodeRefusal encodes err for the peer as a reason code and a text. The code is empty unless err wraps one of the
// sentinel errors that peers know. The text omits the cluster ID, because the peer may be unauthenticated.
func EncodeRefusal(err error) (reason, text string) {
	text = err.Error()
	if errors.Is(err, raft.ErrWrongCluster) {
		text = "the peer belongs to another cluster; its log names both"
	}
	for _, r := range reasons {
		if errors.Is(err, r.err) {
			return r.name, text
		}
	}
	return "", text
}

// DecodeRefusal returns the error that the peer has encoded, or nil if the reason is unknown.
func DecodeRefusal(reason, text string) error {
	for _, r := range reasons {
		switch {
		case r.name != reason:
		case r.err == ErrIdentity:
			return fmt.Errorf("%w by the peer: %s", r.err, strings.TrimPrefix(text, r.err.Error()+": "))
		default:
			return fmt.Errorf("%w: refused by the peer: %s", r.err, text)
		}
	}
	return nil
}

// CountRefusal counts a refused stream or call, and logs the first one for each reason.
func (t *Transport) CountRefusal(err error) {
	t.refused.Add(1)
	t.mu.Lock()
	reason, _ := EncodeRefusal(err)
	logged := t.loggedRefusals[reason]
	t.loggedRefusals[reason] = true
	t.mu.Unlock()
	if !logged {
		t.o.Logger.Warn(t.o.name+": refused a peer; further refusals for this reason are counted "+
			"in Stats", "error", err)
	}
}

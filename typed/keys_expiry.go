package typed

import (
	"context"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// This file decides whether a command includes the expiry time of its idempotency key; see [ExpiringKey].
//
// Members compare the expiry with the log entry's timestamp, not with their clocks. So they all agree, also in a
// replay, and a command never runs after its key was forgotten.
//
// Release 7 of this library can't decode an expiry. While a member may run that release, senders fall back to omitting
// the expiry, and set wire.Envelope.ExpiryOmitted.
//
// The group rejects this fallback once it has applied any command with an expiry. Otherwise a retry without the expiry
// could run a second time, after its key was forgotten.

// errNeedsExpiry rejects a command that omits its idempotency key's expiry time for the sake of old members. The
// group now supports expiry times, so the sender must resend with one.
var errNeedsExpiry = fmt.Errorf("%w: the group was upgraded while the command was on its way", raft.ErrVersion)

// attemptExpiring sends a command that has an [ExpiringKey]. It adds the key's expiry time to c, unless some member
// is too old to decode that field.
func (m *method) attemptExpiring(ctx context.Context, to Target, c wire.Envelope, o DoOption, result any) error {
	send := func(expires int64) error {
		c.Expires, c.ExpiryOmitted = expires, expires == 0
		return m.send(ctx, to, c, o, result)
	}
	if mayTakeExpiry(to) {
		if err := send(o.expires); !isTooNew(err) {
			return err
		}
	}
	err := send(0)
	if errors.Is(err, errNeedsExpiry) {
		return send(o.expires)
	}
	return err
}

// mayTakeExpiry reports whether the target seems to run a library release that supports [ExpiringKey].
//
// For a standalone group this only saves a round trip, because the leader checks again. In a cluster it is essential:
// every process must support such keys, but a leader checks only its group.
func mayTakeExpiry(to Target) bool {
	if r := routerOf(to); r != nil {
		return r.KeysMayExpire()
	}
	if n, ok := to.(*node.Node); ok {
		l := localOf(n.StateMachine())
		return l != nil && l.gate.AdmitsExpiry()
	}
	return true
}

package typed

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file decides whether a command includes the expiry time of its idempotency key; see [ExpiringKey].
//
// Members compare the expiry with the log entry's timestamp, not with their clocks. So they all agree, also in a
// replay, and a command never runs after its key was forgotten.
//
// Release 7 of this library can't decode an expiry. While a member may run that release, senders fall back to omitting
// the expiry, and set envelope.expiryOmitted.
//
// The group rejects this fallback once it has applied any command with an expiry. Otherwise a retry without the expiry
// could run a second time, after its key was forgotten.

var (
	errOldMembers = fmt.Errorf("%w: not all members are known to understand keys that expire early", raft.ErrVersion)
	errNoExpiry   = errors.New("it does not understand keys that expire early")
	// errNeedsExpiry rejects a command that omits its idempotency key's expiry time for the sake of old members. The
	// group now supports expiry times, so the sender must resend with one.
	errNeedsExpiry = fmt.Errorf("%w: the group was upgraded while the command was on its way", raft.ErrVersion)
)

// admitsExpiry reports whether a command with an [ExpiringKey] may enter the log. The first such command requires
// support from all members. Later ones skip the check, or adding a member would block them until its version is known.
func (m gate) admitsExpiry() bool {
	conf := m.conf.Load()
	return m.usesExpiry.Load() || (conf != nil && conf.life != 0 && conf.lowest >= levelControl)
}

// attemptExpiring sends a command that has an [ExpiringKey]. It adds the key's expiry time to cmd, unless some member
// is too old to decode that field.
func (m *method) attemptExpiring(ctx context.Context, to Target, cmd []byte, o DoOption, result any) error {
	// Decoding can't fail, because this package has just encoded cmd.
	e, _ := decodeEnvelope(cmd)
	send := func(expires int64) error {
		e.expires, e.expiryOmitted = expires, expires == 0
		return m.send(ctx, to, e.append(make([]byte, 0, len(cmd)+binary.MaxVarintLen64)), o, result)
	}
	if mayTakeExpiry(to) {
		err := send(o.expires)
		// Return unless the command was rejected because a member (ErrVersion) or the leader (ErrFormat) is too old to
		// decode the key's expiry time.
		if raft.OutcomeOf(err) != raft.NotAppended || (!errors.Is(err, raft.ErrVersion) && !errors.Is(err, raft.ErrFormat)) {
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
		return l != nil && l.admitsExpiry()
	}
	return true
}

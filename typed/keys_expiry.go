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
// Members compare the expiry with the timestamp of the command's log entry, not with their clocks. So they all agree,
// also in a replay, and a command never runs after its key was forgotten.
//
// Release 7 of this library can't decode an expiry. While a member may run that release, the leader rejects such
// commands. The sender then resends them without the expiry, and sets envelope.expiryOmitted.
//
// Once the group has applied any command with an expiry, it rejects commands with expiryOmitted. Otherwise a request
// could run twice: first with its expiry, and again without it after the key has expired and was forgotten.

var (
	errOldMembers = fmt.Errorf("%w: not all members are known to understand keys that expire early", raft.ErrVersion)
	errNoExpiry   = errors.New("it does not understand keys that expire early")
	// errNeedsExpiry asks the sender to resend a command with the expiry time of its idempotency key. The sender had
	// left the expiry out because some members were too old to decode it, but the group has been upgraded since.
	errNeedsExpiry = fmt.Errorf("%w: the group was upgraded while the command was on its way", raft.ErrVersion)
)

// admitsExpiry reports whether a command with an [ExpiringKey] may enter the log. The first such command requires that
// all members are known to support it. Later ones are always allowed, so that a new member does not block them until it
// has caught up and announced its support.
func (m *machine) admitsExpiry() bool {
	conf := m.conf.Load()
	return m.usesExpiry.Load() || conf != nil && conf.life != 0 && len(conf.outdated) == 0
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
		// If a member is too old to decode the key's expiry, continue below, and resend the command without it. The
		// leader reports that case as ErrVersion, or as ErrFormat if it is too old itself. Return any other result to
		// the caller.
		if raft.OutcomeOf(err) != raft.NotAppended || !errors.Is(err, raft.ErrVersion) && !errors.Is(err, raft.ErrFormat) {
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
// For a standalone group this only saves a round trip, because the leader checks again. In a cluster, all processes
// must support such keys. A group's leader knows only its own members, so it can't replace this check.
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

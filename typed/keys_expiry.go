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
// Members compare the expiry in the command with the time of its log entry. So they all reach the same result, also in
// a replay, and no delay or wrong clock lets a command run after its key was forgotten.
//
// Release 7 of this library can't decode a command with an expiry. While a member may run that release, the leader
// rejects the command. Do then resends it with an ordinary key and the mark envelope.expiryOmitted, which old members
// ignore. Once the group has begun to use expiries, it rejects a delayed command with that mark, because another
// attempt may have run and been forgotten.

var (
	errOldMembers = fmt.Errorf("%w: not all members are known to understand keys that expire early", raft.ErrVersion)
	errNoExpiry   = errors.New("it does not understand keys that expire early")
	// errNeedsExpiry means that a command omitted its key's expiry for the sake of old members, but the group now uses
	// expiries. The command must be resent with the expiry.
	errNeedsExpiry = fmt.Errorf("%w: the group was upgraded while the command was on its way", raft.ErrVersion)
)

// admitsExpiry reports whether a command with an expiry may enter the log. After the first such command, the answer is
// always yes. Otherwise each new member would block such commands until it has caught up and reported its schema.
func (m *machine) admitsExpiry() bool {
	conf := m.conf.Load()
	return m.usesExpiry.Load() || conf != nil && conf.life != 0 && len(conf.outdated) == 0
}

// attemptExpiring is [method.attempt] for a command whose key has an expiry. cmd is the encoded command without the
// expiry.
func (m *method) attemptExpiring(ctx context.Context, to Target, cmd []byte, o DoOption, result any) error {
	e, _ := decodeEnvelope(cmd) // this package has just encoded it
	send := func(expires int64) error {
		e.expires, e.expiryOmitted = expires, expires == 0
		return m.send(ctx, to, e.append(make([]byte, 0, len(cmd)+binary.MaxVarintLen64)), o, result)
	}
	if mayTakeExpiry(to) {
		err := send(o.expires)
		// Go on to resend the command without the expiry only if it was rejected because of an old member. The error is
		// then ErrVersion, or ErrFormat if the leader itself runs release 7 of this library.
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

// mayTakeExpiry reports whether the target is expected to accept an idempotency key with an expiry. For a single group,
// the check only saves a rejection by the leader. In a cluster it is required: all processes must support expiries, and
// one group's leader does not know them all.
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

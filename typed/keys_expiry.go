package typed

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file decides whether a command carries the expiry of its key.
//
// The expiry is in the command, and is compared with the time of the entry. So all members agree on it, also when they
// replay, and no delay or wrong clock lets a command run after its key was forgotten.
//
// Members of release 9e341301 can't decode such a command. While a group may have such a member, the leader rejects the
// command, and Do resends it with an ordinary key. The resent command carries the mark envelope.expiryOmitted, which
// old members ignore. If that command is delayed until the group has begun to forget keys early, the mark causes it to
// be rejected too.

var (
	errOldMembers = fmt.Errorf("%w: not all members are known to understand keys that expire early", raft.ErrVersion)
	errNoExpiry   = errors.New("it does not understand keys that expire early")
	// errNeedsExpiry is the error for replyNeedsExpiry.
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
		// A leader of 9e341301 refuses the command with ErrFormat.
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

// mayTakeExpiry reports whether to send a command with an expiry to a target. For a single group, the check only avoids
// a rejection. For a cluster it is required, because one group's leader does not know the other processes.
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

package typed

import (
	"context"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// This file sends the commands that have an [ExpiringKey].
//
// Members compare the expiry with the log entry's timestamp, not with their clocks. So they all agree, also in a
// replay, and a command never runs after its key was forgotten.

// errNeedsExpiry rejects a command that omits its key's expiry, once the group has applied any command with an expiry.
// Otherwise a retry without the expiry could run a second time, after its key was forgotten.
var errNeedsExpiry = fmt.Errorf("%w: the group was upgraded while the command was on its way", raft.ErrVersion)

// attemptExpiring sends a command that has an [ExpiringKey].
//
// Only release 15 needs the attempts after the first. As a leader, it refuses the group's first expiry while a member has
// never reported its schema. A forwarded command does not learn why it was refused.
func (m *method) attemptExpiring(ctx context.Context, to Target, c wire.Envelope, o DoOption, result any) error {
	send := func(expires int64) error {
		c.Expires, c.ExpiryOmitted = expires, expires == 0
		return m.send(ctx, to, c, o, result)
	}
	err := send(o.expires)
	if !errors.Is(err, raft.ErrVersion) || raft.OutcomeOf(err) != raft.NotAppended {
		return err
	}
	if err := send(0); !errors.Is(err, errNeedsExpiry) {
		return err
	}
	return send(o.expires)
}

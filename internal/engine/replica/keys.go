package replica

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Keys returns the state of the table of idempotency keys.
func (r *Replica) Keys() *apply.KeyStatus { return &r.keys }

// ApplyWithKey is like [Replica.Apply], for a command with an idempotency key. Until all members are known to have a
// table of keys, it gives the key a session of its own, which every release understands.
func (r *Replica) ApplyWithKey(ctx context.Context, cmd []byte, o CommandOptions) (Result, error) {
	// Stop retrying well before the key is forgotten.
	if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) > apply.KeyTime/2 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, apply.KeyTime/2)
		defer cancel()
	}
	// earlier is the outcome of the command's attempts so far.
	keyed, earlier := o.Session, raft.NotAppended
	send := func(s *message.Session) (Result, error) {
		o.Session = s
		result, err := r.Apply(ctx, cmd, o, member.Attempts{})
		if raft.OutcomeOf(err) == raft.NotAppended && earlier != raft.NotAppended {
			err = r.Wrap("apply", earlier, errors.Unwrap(err))
		}
		earlier = raft.OutcomeOf(err)
		return result, err
	}
	for {
		// A leader that has just been rolled back takes the entry for corrupt.
		result, err := send(keyed)
		if keyed.KeysInUse || (!errors.Is(err, message.ErrNoKeys) && errors.Unwrap(err) != raft.ErrCorrupt) {
			return result, err
		}
		o.Session = &message.Session{Op: message.SessionBegin, ID: keyed.ID}
		if _, err := r.Apply(ctx, nil, o, member.Attempts{}); err != nil {
			return Result{}, r.Wrap("apply", earlier, errors.Unwrap(err))
		}
		// The session does not exist if the group has begun to use the table meanwhile.
		if result, err := send(keyed.InSession()); !errors.Is(err, raft.ErrSessionExpired) {
			return result, err
		}
	}
}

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

// idempotencyKey is the key of one call of [Replica.Apply].
type idempotencyKey struct {
	// forTable is the form for the group's table of keys. It is nil if the command has no key.
	forTable *message.Session
	// earlier is the outcome of the command's attempts with the key's other form.
	earlier raft.Outcome
}

func keyOf(o CommandOptions) idempotencyKey {
	if o.Session == nil || o.Session.Op != message.SessionKeyed {
		return idempotencyKey{}
	}
	return idempotencyKey{forTable: o.Session, earlier: raft.NotAppended}
}

// limit returns a context that ends well before the key is forgotten.
func (k idempotencyKey) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if k.forTable != nil {
		if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) > apply.KeyTime/2 {
			return context.WithTimeout(ctx, apply.KeyTime/2)
		}
	}
	return ctx, func() {}
}

// otherFormOfKey is called after a command has finally failed with err. If the form of its key was the cause, it returns the other
// form, and otherwise the error for the caller. Until all members are known to have a table of keys, a key gets a session of
// its own, which every release understands.
func (r *Replica) otherFormOfKey(ctx context.Context, k *idempotencyKey, o CommandOptions, err error) (*message.Session, error) {
	if k.forTable == nil {
		return nil, err
	}
	if raft.OutcomeOf(err) == raft.NotAppended && k.earlier != raft.NotAppended {
		err = r.Wrap("apply", k.earlier, errors.Unwrap(err))
	}
	k.earlier = raft.OutcomeOf(err)
	if o.Session != k.forTable {
		// The session does not exist if the group has begun to use the table meanwhile.
		if errors.Is(err, raft.ErrSessionExpired) {
			return k.forTable, nil
		}
		return nil, err
	}
	// A leader that has just been rolled back takes the entry for corrupt.
	if k.forTable.KeysInUse || (!errors.Is(err, message.ErrNoKeys) && errors.Unwrap(err) != raft.ErrCorrupt) {
		return nil, err
	}
	o.Session = &message.Session{Op: message.SessionBegin, ID: k.forTable.ID}
	if _, err := r.Apply(ctx, nil, o, member.Attempts{}); err != nil {
		return nil, r.Wrap("apply", k.earlier, errors.Unwrap(err))
	}
	return k.forTable.InSession(), nil
}

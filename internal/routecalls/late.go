package routecalls

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
)

// This file lets a late command outlast the expiry of its request's key. A command is late if it begins after its route has returned.
//
// Rule: once the group has refused a late command because the key has expired, the command is sent again without the expiry,
// unless an earlier attempt is known that the group may have applied and forgotten. That is an earlier attempt of the request, if
// the client has marked a retry, or a command of this attempt that had the same key and expiry, and got no answer.
//
// An attempt can't know of a later one. So a command is applied twice if a retry sends it before the expiry, and the first attempt
// after the expiry. No clock decides whether a command is safe to send again.

// lookupExpiry has passed on every clock, so a command with this expiry only looks up its key, and never runs.
var lookupExpiry = time.UnixMilli(1)

// NoteReturn records that the route has returned.
func (r *Request) NoteReturn() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasReturned = true
}

// takeKey sets t.Key for the present position. It requires Request.mu.
func (t *Turn) takeKey() {
	t.Key = t.request.Client.keyAt(t.sequence.position)
	t.Key.request = t.request.hash
	t.expires = t.Key.Expires
	// If the key seems to have expired, rule out that the command runs. A lost answer then leaves no doubt.
	if t.mayOutlast && t.isExpiring() && time.Now().After(t.expires) {
		t.Key.Expires = lookupExpiry
	}
}

// isExpiring reports whether the group may run the command, and forget its key at the client's expiry.
func (t *Turn) isExpiring() bool { return !t.Key.Expires.IsZero() && !t.isLookup() }

func (t *Turn) isLookup() bool { return t.Key.Expires.Equal(lookupExpiry) }

// renewKey reports whether the caller must send the command again after err. It has then changed the expiry of t.Key.
func (t *Turn) renewKey(err error) bool {
	if !t.mayOutlast {
		return false
	}
	t.request.mu.Lock()
	defer t.request.mu.Unlock()
	refusal, isExpired := errors.AsType[callerr.KeyExpired](err)
	switch {
	case !isExpired, t.Key.Expires.IsZero():
		return false
	case t.isLookup() && !refusal.Now.After(t.expires):
		// This machine's clock is ahead of the group's.
		t.Key.Expires = t.expires
		return true
	case t.sequence.mayBeForgotten, t.isExpiring() && errors.Is(err, callerr.ErrAfterLostAnswer):
		return false
	}
	t.Key.Expires = time.Time{}
	return true
}

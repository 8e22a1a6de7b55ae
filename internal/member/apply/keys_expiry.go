package apply

import (
	"time"

	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/internal/message"
)

// This file keeps the results of expired idempotency keys off the disk, because they may contain a record that was erased since.

// expire forgets the keys that have expired by now, the time of an applied entry.
func (k *keys) expire(now time.Time) {
	if k.used && len(k.admitted) == 0 {
		k.table.Advance(&keytable.Call{}, now.UnixMilli())
	}
}

// expireKeyResults drops the results of the expired keys that have sessions. The sessions stay, so that a replay has the same effect.
// It visits all sessions, so it is called only before they are stored.
func (t *sessions) expireKeyResults(now time.Time) {
	for e := t.order.Front(); e != nil; e = e.Next() {
		switch s := e.Value.(*session); {
		case !message.IsKeyID(s.id):
		case s.keyUsedAt.IsZero():
			s.keyUsedAt = now
		case now.Sub(s.keyUsedAt) > KeyTime:
			t.forgetResultsOf(s)
		}
	}
}

// takeForKey is [sessions.take] for the session of an idempotency key.
func (t *sessions) takeForKey(c *message.Session, now time.Time) *settled {
	known := t.take(c)
	if known == nil {
		t.byID[c.ID].Value.(*session).keyUsedAt = now
	}
	return known
}

// dateKeys gives the sessions of keys the time of the snapshot from which they were read. A snapshot has no times for its sessions.
func (t *sessions) dateKeys(snapshot time.Time) {
	for e := t.order.Front(); e != nil; e = e.Next() {
		e.Value.(*session).keyUsedAt = snapshot
	}
}

package typed

import (
	"sync/atomic"
	"time"
)

// keyPressure holds two times for the health check. A [keyStore] is at least three quarters full until high, and
// completely full until full. A count of keys would not do: only commands remove expired keys, so the warning would
// never end in an idle group.
type keyPressure struct{ high, full atomic.Int64 } // in Unix milliseconds

func (p *keyPressure) note(s *keyStore, l limits) {
	fewerAt := func(n uint64) int64 { return max(s.ordinary.fewerAt(n), s.fewerExpiringAt(n)) }
	p.high.Store(fewerAt(l.keys - l.keys/4))
	p.full.Store(fewerAt(l.keys))
}

// keysChanged publishes the facts about the keys that are read without the machine's lock.
func (m *machine) keysChanged() {
	m.pressure.note(&m.keys, m.app.limits)
	m.usesExpiry.Store(m.keys.usesExpiry)
}

// KeyPressure implements bridge.KeyKeeper. The limit is that of this program's commands.
func (m *machine) KeyPressure() (limit uint64, high, full time.Time) {
	p := &m.pressure
	return m.app.limits.keys, time.UnixMilli(p.high.Load()), time.UnixMilli(p.full.Load())
}

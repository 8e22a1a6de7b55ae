package typed

import (
	"sync/atomic"
	"time"
)

// keyPressure tells the health check until when the store of idempotency keys stays 75% full (p.high) and completely
// full (p.full). A count of keys would go stale, because an idle group never removes expired keys.
type keyPressure struct{ high, full atomic.Int64 } // in Unix milliseconds

func (p *keyPressure) note(s *keyStore, l limits) {
	fewerAt := func(n uint64) int64 { return max(s.ordinary.fewerAt(n), s.fewerExpiringAt(n)) }
	p.high.Store(fewerAt(l.keys - l.keys/4))
	p.full.Store(fewerAt(l.keys))
}

// keysChanged is called after the idempotency keys have changed. It updates m.pressure and m.usesExpiry, which other
// goroutines read without the lock.
func (m *store) keysChanged() {
	m.pressure.note(&m.keys, m.app.limits)
	m.usesExpiry.Store(m.keys.usesExpiry)
}

// KeyPressure implements bridge.Machine. The limit is the one that this program has set with [KeyLimits].
func (m *store) KeyPressure() (limit uint64, high, full time.Time) {
	p := &m.pressure
	return m.app.limits.keys, time.UnixMilli(p.high.Load()), time.UnixMilli(p.full.Load())
}

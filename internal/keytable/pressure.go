package keytable

import (
	"sync/atomic"
	"time"
)

// Pressure tells the health check until when the store of idempotency keys stays 75% full (p.high) and completely
// full (p.full). A count of keys would go stale, because an idle group never removes expired keys.
type Pressure struct{ high, full atomic.Int64 } // in Unix milliseconds

// Note must be called after the keys have changed.
func (p *Pressure) Note(s *Store, l Limits) {
	fewerAt := func(n uint64) int64 { return max(s.ordinary.fewerAt(n), s.fewerExpiringAt(n)) }
	p.high.Store(fewerAt(l.Keys - l.Keys/4))
	p.full.Store(fewerAt(l.Keys))
}

// Until returns until when the store stays 75% full and completely full, if no key is added. Any goroutine may call it.
func (p *Pressure) Until() (high, full time.Time) {
	return time.UnixMilli(p.high.Load()), time.UnixMilli(p.full.Load())
}

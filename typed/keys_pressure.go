package typed

import (
	"sync/atomic"
	"time"
)

// keyPressure tells the verdict how full a [keyTable] is. It holds times instead of a count,
// because only a command forgets keys, and a warning must also end in a group that gets none.
type keyPressure struct{ high, full atomic.Int64 } // in Unix milliseconds

func (p *keyPressure) note(t *keyTable, l limits) {
	p.high.Store(t.fewerAt(l.keys - l.keys/4))
	p.full.Store(t.fewerAt(l.keys))
}

// KeyPressure implements bridge.KeyKeeper. The limit is that of this program's commands.
func (m *machine) KeyPressure() (limit uint64, high, full time.Time) {
	p := &m.pressure
	return m.app.limits.keys, time.UnixMilli(p.high.Load()), time.UnixMilli(p.full.Load())
}

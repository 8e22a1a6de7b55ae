package calltime

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// querySlots is how many queries a History can record at once without its lock.
const querySlots = 16

// querySlot records one running query. A query owns the slot while name is set, and begun is 0 unless both are valid.
type querySlot struct {
	name  atomic.Pointer[string]
	begun atomic.Int64
}

// load returns the query that is running in the slot, if there is one.
func (s *querySlot) load() (_ Use, ok bool) {
	begun, name := s.begun.Load(), s.name.Load()
	if begun == 0 || name == nil || s.begun.Load() != begun {
		return Use{}, false
	}
	return Use{Kind: ByQuery, Name: *name, Span: Span{Begun: time.Duration(begun)}}, true
}

// BeginQuery is [History.Begin] for a query. Queries run concurrently, so a short one usually takes no lock, here or in
// End. The name must not change.
func (h *History) BeginQuery(name *string, at time.Duration) (slot int) {
	if h == nil {
		return 0
	}
	first := rand.IntN(querySlots)
	for n := range querySlots {
		i := (first + n) % querySlots
		if s := &h.queries[i]; s.name.CompareAndSwap(nil, name) {
			s.begun.Store(int64(at))
			// Negative numbers tell these slots from those in h.running.
			return ^i
		}
	}
	return h.Begin(Use{Kind: ByQuery, Name: *name, Span: Span{Begun: at}})
}

func (h *History) endQuery(s *querySlot, now time.Duration) {
	u, _ := s.load()
	u.Ended = now
	if u.Length() >= longUse {
		// Free the slot under the lock, so that a report sees the query exactly once.
		h.mu.Lock()
		defer h.mu.Unlock()
		h.remember(&u)
	}
	s.begun.Store(0)
	s.name.Store(nil)
}

package gauge

import (
	"sync/atomic"
	"time"
)

// queries measures for how long the applier has waited for the queries of a plain state machine.
//
// A query and an entry that overlap may wait for each other, and the order of their ends shows which one has had the lock. So if
// a query was running when the applier began an entry, and ends before that entry, then the entry has waited until then. A query
// that waits for a slow entry ends after it, and so excuses nothing. But a query that began while the applier was idle has got
// the lock first, even if it has more to do after releasing that lock.
type queries struct {
	// running counts the queries, and first counts those of them that began while the applier was idle.
	running, first atomic.Int64
	// step counts the entries and batches that have begun while a query was running.
	step atomic.Uint64
	// waitEnded is when the last query has ended for which an entry has waited.
	waitEnded atomic.Int64

	// ahead is how many of the running queries have begun before the present entry.
	ahead int64
	// waited is how long the applier has waited for queries, up to the time since.
	waited, since time.Duration
}

func (q *queries) beginStep(now time.Duration) {
	q.ahead, q.since = q.running.Load(), now
	if q.ahead > 0 {
		q.step.Add(1)
	}
}

func (q *queries) endStep(now time.Duration) {
	if q.first.Load() > 0 {
		q.waited = q.waitedUntil(now)
	}
	q.ahead = 0
}

// waitedUntil assumes that a query which is ahead of the present entry will end first. If it does not, the time counts later.
func (q *queries) waitedUntil(now time.Duration) time.Duration {
	if q.ahead > 0 {
		return q.waited + max(now-q.since, 0)
	}
	return q.waited
}

// Query identifies a query that has begun.
type Query struct {
	step    uint64
	isFirst bool
}

// BeginQuery records that the function of a query is about to run.
func (m *Machine) BeginQuery() Query {
	q := Query{step: m.queries.step.Load(), isFirst: !m.applying.Load()}
	if q.isFirst {
		m.queries.first.Add(1)
	}
	m.queries.running.Add(1)
	return q
}

// EndQuery records that the function of a query has returned. It takes no lock unless an entry has begun meanwhile.
func (m *Machine) EndQuery(begun Query) {
	q := &m.queries
	q.running.Add(-1)
	if begun.isFirst {
		q.first.Add(-1)
	}
	if q.step.Load() == begun.step {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if q.ahead > 0 {
		now := m.now()
		q.waited, q.since = q.waitedUntil(now), now
		q.ahead--
		q.waitEnded.Store(int64(now))
	}
}

// QueryWait returns when the applier's last wait for a query has ended, and whether the present entry may still be waiting. It takes
// no lock unless a query is running.
func (m *Machine) QueryWait() (ended time.Duration, waits bool) {
	q := &m.queries
	if q.running.Load() > 0 {
		m.mu.Lock()
		defer m.mu.Unlock()
		waits = q.ahead > 0
	}
	return time.Duration(q.waitEnded.Load()), waits
}

// EntryApplied records that the applier goes on to the next entry. It reads the clock only while a query runs.
func (m *Machine) EntryApplied() {
	if m.queries.running.Load() == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	m.queries.endStep(now)
	m.queries.beginStep(now)
}

package typed

import (
	"cmp"
	"time"

	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/store"
)

// queries runs the methods of queries, each on its caller's goroutine.
type queries struct {
	store *store.Store
	meter *callMeter
	// now is [actor.now].
	now func() time.Time
	// onQuery, if not nil, is called for each query. Package rafttest sets it through TypedOnQuery.
	onQuery func(name string, arg []byte)
}

// run runs a query on the member's present state, and returns the encoded reply and when the method ran.
func (m *queries) run(q *method, arg []byte) (reply []byte, ran calltime.Span, err error) {
	var e raft.Entry
	if q.timed {
		e.Time = m.now()
	}
	unreadable := m.store.View(func(v store.View) {
		if q.timed && e.Time.Before(v.Latest) {
			e.Time = v.Latest.UTC()
		}
		if m.onQuery != nil {
			m.onQuery(q.name, arg)
		}
		reply, ran, err = m.call(q, v, e, arg)
	})
	return reply, ran, cmp.Or(unreadable, err)
}

// call calls the method of a query, counts the call, and returns when it ran.
func (m *queries) call(q *method, v store.View, e raft.Entry, arg []byte) (reply []byte, ran calltime.Span, err error) {
	ran.Begun = m.meter.now()
	slot := m.meter.uses.BeginQuery(&q.name, ran.Begun)
	defer func() {
		ran.Ended = m.meter.now()
		m.meter.uses.End(slot, ran.Ended)
		// Count the call only if the query's method has run. A non-nil err means that the argument could not be
		// decoded. An error of the disk is no panic of the query.
		if err == nil && m.store.Disk().Err() == nil {
			m.meter.count(q, ran.Length(), reply)
		}
	}()
	reply, err = q.run(v.State, e, arg, v.LocalTimes)
	return reply, ran, err
}

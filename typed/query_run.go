package typed

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/wire"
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
func (m *queries) run(ctx context.Context, q *method, arg []byte) ([]byte, calltime.Span, error) {
	if !q.app.isolated {
		return m.runLocked(q, arg)
	}
	c := m.newCall(q, arg)
	defer m.count(&c)
	c.unreadable = m.store.ViewCopy(ctx, func(v store.View) { m.call(&c, v, nil) })
	return c.reply, c.ran, cmp.Or(c.unreadable, c.undecodable)
}

// runLocked is like run, but commands wait for the query.
func (m *queries) runLocked(q *method, arg []byte) ([]byte, calltime.Span, error) {
	c := m.newCall(q, arg)
	defer m.count(&c)
	c.unreadable = m.store.View(func(v store.View) { m.call(&c, v, m.meter.uses) })
	return c.reply, c.ran, cmp.Or(c.unreadable, c.undecodable)
}

// queryCall is one call of a query.
type queryCall struct {
	query *method
	arg   []byte
	// now is zero unless the query is a [TimedQuery].
	now time.Time

	// reply is nil if the method has panicked.
	reply []byte
	ran   calltime.Span
	// unreadable is the store's error, which voids the reply. undecodable is the argument's error.
	unreadable, undecodable error
}

func (m *queries) newCall(q *method, arg []byte) queryCall {
	c := queryCall{query: q, arg: arg}
	if q.timed {
		c.now = m.now()
	}
	return c
}

// call calls the method of a query. It records in uses, unless that is nil, that the query occupies the state.
func (m *queries) call(c *queryCall, v store.View, uses *calltime.History) {
	q := c.query
	if q.timed && c.now.Before(v.Latest) {
		c.now = v.Latest.UTC()
	}
	if m.onQuery != nil {
		m.onQuery(q.name, c.arg)
	}
	c.ran.Begun = m.meter.now()
	slot := uses.BeginQuery(&q.name, c.ran.Begun)
	defer func() {
		c.ran.Ended = m.meter.now()
		uses.End(slot, c.ran.Ended)
	}()
	c.reply, c.undecodable = q.run(v.State, raft.Entry{Time: c.now}, c.arg, v.LocalTimes)
}

// count adds a call to the metrics if its method has returned, panicked or was interrupted.
func (m *queries) count(c *queryCall) {
	switch {
	case errors.Is(c.unreadable, store.ErrInterrupted):
		// The call has taken time, but is neither a refusal nor a panic of the method.
		m.meter.count(c.query, c.ran.Length(), []byte{wire.ReplyResult})
	case c.unreadable == nil && c.undecodable == nil:
		m.meter.count(c.query, c.ran.Length(), c.reply)
	}
}

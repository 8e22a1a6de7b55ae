package calltime

import (
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

const ms = time.Millisecond

// command returns a call of the entry 7 that has lasted from 1 s to 2 s. It was committed after 10 ms.
func command() *Call {
	c := &Call{Name: "put", Index: 7}
	c.Enter(Commit, 1000*ms)
	c.Enter(Queue, 1010*ms)
	c.Ended = 2000 * ms
	return c
}

// use records a use of the state. It is still under way if ended is 0.
func use(h *History, kind Kind, name string, index raft.Index, begun, ended time.Duration) {
	var slot int
	if kind == ByQuery {
		slot = h.BeginQuery(new(name), begun)
	} else {
		slot = h.Begin(Use{Kind: kind, Name: name, Index: index, Span: Span{Begun: begun}})
	}
	if ended != 0 {
		h.End(slot, ended)
	}
}

func lineOf(t *testing.T, r *Reporter, c *Call, state *History) string {
	var out strings.Builder
	r.Report(t.Context(), c, Member{Log: slog.New(slog.NewTextHandler(&out, nil)), State: state}, nil)
	return out.String()
}

func TestLineNamesWhatHeldTheState(t *testing.T) {
	for _, c := range []struct {
		want   string
		record func(*History)
	}{
		{`held_by="query scan" held_for=890ms`, func(h *History) {
			use(h, ByQuery, "scan", 0, 500*ms, 1900*ms)
			// Short uses don't push the long one out.
			for at := 1900 * ms; at < 2000*ms; at += ms {
				use(h, ByQuery, "get", 0, at, at+ms)
			}
		}},
		{`held_by="query hangs" held_for=990ms`, func(h *History) { use(h, ByQuery, "hangs", 0, 500*ms, 0) }},
		{`held_by="command import" held_for=600ms`, func(h *History) {
			use(h, ByMachine, "Snapshot", 0, 1010*ms, 1300*ms)
			for i := range time.Duration(3) {
				use(h, ByCommand, "import", raft.Index(i+1), (1300+200*i)*ms, (1500+200*i)*ms)
			}
		}},
		// A backlog has more commands than the History has room for.
		{`held_by="command import" held_for=990ms`, func(h *History) {
			for i := range time.Duration(99) {
				use(h, ByCommand, "import", raft.Index(i+10), (1010+10*i)*ms, (1020+10*i)*ms)
			}
		}},
		// The caller has given up while its own method runs.
		{`cause="its own method is slow" phase.commit=10ms phase.queue=10ms phase.method=980ms`,
			func(h *History) { use(h, ByCommand, "put", 7, 1020*ms, 0) }},
		// Its trial is run again for a later command.
		{`cause="its own method is slow" phase`, func(h *History) { use(h, ByTrial, "put", 7, 1010*ms, 1900*ms) }},
		// Neither an earlier use nor a minor one is blamed.
		{`cause="the state machine is slow or behind" phase`, func(h *History) {
			use(h, ByQuery, "earlier", 0, 10*ms, 1000*ms)
			use(h, ByQuery, "minor", 0, 1500*ms, 1600*ms)
		}},
	} {
		var state History
		c.record(&state)
		line := lineOf(t, new(Reporter), command(), &state)
		require.Contains(t, line, c.want)
		require.Equal(t, strings.Contains(line, `held_by="query`), strings.Contains(line, "typed.Isolated"))
	}
}

func TestLinesAreLimited(t *testing.T) {
	var r Reporter
	slowMethod := func(name string, at time.Duration) string {
		c := &Call{Name: name}
		c.Enter(Method, at)
		c.Ended = at + time.Second
		return lineOf(t, &r, c, nil)
	}
	for i := range 100 {
		require.Equal(t, i < maxLines, slowMethod(fmt.Sprint(i), time.Second) != "")
	}
	require.Contains(t, slowMethod("0", time.Second+logWindow), fmt.Sprint("unlogged=", 100-maxLines))
}

func TestHistoryIsBounded(t *testing.T) {
	var h History
	var slots []int
	for range 1000 {
		slots = append(slots, h.BeginQuery(new(fmt.Sprint(len(slots))), ms))
	}
	require.Len(t, h.during(Span{ms, time.Second}), len(slots))
	for _, slot := range slots {
		h.End(slot, time.Second)
	}
	require.Len(t, h.long, maxLongUses)
	require.Empty(t, h.running)
}

func TestShortQueryTakesNoLock(t *testing.T) {
	var h History
	h.mu.Lock()
	defer h.mu.Unlock()
	for range 2 * querySlots {
		use(&h, ByQuery, "get", 0, ms, 2*ms)
	}
	require.Empty(t, h.running)
}

func TestConcurrentQueriesKeepTheirNames(t *testing.T) {
	var h History
	var queries sync.WaitGroup
	for i := range time.Duration(2 * querySlots) {
		queries.Go(func() {
			begun := (i + 1) * ms
			for range 20 {
				slot := h.BeginQuery(new(begun.String()), begun)
				runtime.Gosched()
				user, age := h.OldestMethod(time.Second)
				assert.Equal(t, "query "+(time.Second-age).String(), user)
				h.End(slot, begun+ms)
			}
		})
	}
	queries.Wait()
	require.Empty(t, h.during(Span{ms, time.Second}))
}

func TestFastCallAllocatesNothing(t *testing.T) {
	var state History
	r, ctx, name := Reporter{Epoch: time.Now()}, t.Context(), "get"
	require.Zero(t, testing.AllocsPerRun(100, func() {
		var c Call
		c.Enter(Commit, r.Now())
		state.BeginBatch(1)
		use(&state, ByCommand, "put", 7, ms, 2*ms)
		c.Ran(state.InBatch(7))
		state.End(state.BeginQuery(&name, ms), 2*ms)
		if r.End(ctx, &c) {
			r.Report(ctx, &c, Member{Log: slog.New(slog.DiscardHandler)}, nil)
		}
	}))
}

package rafttest

import (
	"fmt"
	"slices"
	"sync"
)

// query is one that a test has asked a member with a state machine of package typed.
type query struct{ name, arg string }

// queries are the first few that differ, for each name.
type queries struct {
	mu  sync.Mutex
	all []query
}

func (q *queries) add(name string, arg []byte) {
	const perName = 10
	q.mu.Lock()
	defer q.mu.Unlock()
	asked, same := query{name, string(arg)}, 0
	for _, other := range q.all {
		if other.name == name {
			same++
		}
	}
	if same < perName && !slices.Contains(q.all, asked) {
		q.all = append(q.all, asked)
	}
}

func (q *queries) list() []query {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.all)
}

// ask returns the answer as [text]. The test may never have asked in this state, so a panic is an
// answer like any other.
func (c *checker) ask(t *trial, q query) (answer string) {
	defer func() {
		if recover() != nil {
			answer = "a panic"
		}
	}()
	c.calls.Add(1)
	return text(t.machine.(typedMachine).TypedAnswer(q.name, []byte(q.arg)))
}

func (q query) text(t *trial) string {
	if arg := text(t.machine.(typedMachine).TypedQueryArgument(q.name, []byte(q.arg))); arg != "" {
		return "the query " + q.name + " " + brief(arg)
	}
	return "the query " + q.name
}

// queryWrites asks the test's queries after each of the first entries, and at the cuts. Only what
// is stored counts, because a query may keep a cache under a lock of its own.
func (c *checker) queryWrites(*trial) string {
	if len(c.queries) == 0 {
		return ""
	}
	const early = 20
	t, cuts := c.begin(), c.cuts()
	for i := range c.past {
		if c.apply(t, i, i+1, 1); i >= early && !slices.Contains(cuts, i+1) {
			continue
		}
		before := c.stateOf(t.machine)
		for _, q := range c.queries {
			c.ask(t, q)
		}
		if c.stateOf(t.machine) != before {
			return c.writingQuery(i + 1)
		}
	}
	return ""
}

// writingQuery says which query changes the state that the first events lead to.
func (c *checker) writingQuery(events int) string {
	t, untouched := c.begin(), c.begin()
	c.apply(t, 0, events, 1)
	c.apply(untouched, 0, events, 1)
	before := c.stateOf(t.machine)
	for _, q := range c.queries {
		if c.ask(t, q); c.stateOf(t.machine) != before {
			return fmt.Sprintf("%s changes the state after %s: %s\nOnly the member that is asked runs a "+
				"query, and at the same time as other queries. So it must change nothing: sort or change a "+
				"copy, slices.Clone(list), or make it a command", q.text(t), c.event(events-1),
				fieldDifference(untouched.machine, t.machine))
		}
	}
	return ""
}

// losesAnswers asks the test's queries after a restore, and again after the rest of the log. That
// finds a loss which no command notices.
func (c *checker) losesAnswers(first *trial) string {
	if len(c.queries) == 0 || c.state != nil { // with WithState, the test has said what matters
		return ""
	}
	replayed, done := c.begin(), 0
	for _, cut := range c.cuts() {
		c.apply(replayed, done, cut, 1)
		restored := c.begin()
		if done = cut; c.restore(restored.machine, cut, c.saved[cut]) != nil {
			return ""
		}
		d := c.answersDiffer(replayed, restored)
		if d == "" {
			c.apply(restored, cut, len(c.log), 1)
			d = c.answersDiffer(first, restored)
		}
		if d != "" {
			return fmt.Sprintf("restored from the snapshot at %s, %s\n%s%s", c.event(cut-1), d,
				c.lossAdvice(cut), c.clue(cut, false))
		}
	}
	return ""
}

// answersDiffer ignores a query whose answers vary anyway, as with the order of a map.
func (c *checker) answersDiffer(replayed, restored *trial) string {
	steady := func(t *trial, q query, answer string) bool {
		for range 200 { // a map of two keys keeps its order seven times in eight
			if c.ask(t, q) != answer {
				return false
			}
		}
		return true
	}
	for _, q := range c.queries {
		want, got := c.ask(replayed, q), c.ask(restored, q)
		if want != got && steady(replayed, q, want) && steady(restored, q, got) {
			return fmt.Sprintf("%s returns %s instead of %s", q.text(restored), brief(got), brief(want))
		}
	}
	return ""
}

package rafttest

import (
	"fmt"
	"slices"
	"sync"
)

// query is a typed query that the test has run on a member, with its encoded argument.
type query struct{ name, arg string }

// queries records the read-only queries that a test runs, so that the checks can repeat them. It keeps up to ten
// distinct arguments for each query name. It is safe for concurrent use.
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

// ask runs a recorded query on t, and returns the answer as a string. A panic counts as an answer and not as a failure,
// because the query may be invalid in a state in which the test never ran it.
func (c *checker) ask(t *replayRun, q query) (answer string) {
	defer func() {
		if recover() != nil {
			answer = "a panic"
		}
	}()
	c.progress()
	return text(t.machine.(typedMachine).TypedAnswer(q.name, []byte(q.arg)))
}

func (q query) text(t *replayRun) string {
	if arg := text(t.machine.(typedMachine).TypedQueryArgument(q.name, []byte(q.arg))); arg != "" {
		return "the query " + q.name + " " + brief(arg)
	}
	return "the query " + q.name
}

// queryWrites detects a read-only query that modifies the state. It replays the log, and runs the test's queries after
// each of the first 20 entries and at a few later points. It compares only the state that is stored, because a query
// may legitimately update a cache under its own lock.
func (c *checker) queryWrites(*replayRun) string {
	if len(c.queries) == 0 {
		return ""
	}
	const early = 20
	t, snapshotPoints := c.begin(), c.snapshotPoints()
	for i := range c.numApplied {
		c.apply(t, i, i+1, 1)
		if i >= early && !slices.Contains(snapshotPoints, i+1) {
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

// writingQuery replays the given number of log entries, and returns a failure message that names the query that then
// modifies the state.
func (c *checker) writingQuery(events int) string {
	t, untouched := c.begin(), c.begin()
	c.apply(t, 0, events, 1)
	c.apply(untouched, 0, events, 1)
	before := c.stateOf(t.machine)
	for _, q := range c.queries {
		c.ask(t, q)
		if c.stateOf(t.machine) != before {
			return fmt.Sprintf("%s changes the state after %s: %s\nOnly the member that is asked runs a "+
				"query, and at the same time as other queries. So it must change nothing: sort or change a "+
				"copy, slices.Clone(list), or make it a command", q.text(t), c.event(events-1),
				fieldDifference(untouched.machine, t.machine))
		}
	}
	return ""
}

// losesAnswers detects a snapshot that omits data which only queries read. It checks that a restored state machine
// answers the test's queries like one that replayed the log: right after the restore, and again after the remaining
// entries.
func (c *checker) losesAnswers(first *replayRun) string {
	// Skip the check if the test has used the WithState option to define which data a snapshot must preserve.
	if len(c.queries) == 0 || c.state != nil {
		return ""
	}
	replayed, done := c.begin(), 0
	for _, cut := range c.snapshotPoints() {
		c.apply(replayed, done, cut, 1)
		restored := c.begin()
		done = cut
		if c.restore(restored.machine, cut, c.saved[cut]) != nil {
			return ""
		}
		d := c.answersDiffer(replayed, restored)
		if d == "" {
			c.apply(restored, cut, len(c.log), 1)
			d = c.answersDiffer(first, restored)
		}
		if d != "" {
			return fmt.Sprintf("restored from the snapshot at %s, %s\n%s%s", c.event(cut-1), d,
				c.lossAdvice(cut), c.wrongFieldHint(cut))
		}
	}
	return ""
}

// answersDiffer describes the first query that the two machines answer differently, or returns "". It ignores a query
// whose answer varies on a single machine, for example with the iteration order of a map.
func (c *checker) answersDiffer(replayed, restored *replayRun) string {
	steady := func(t *replayRun, q query, answer string) bool {
		// Repeat the query to see whether its answer depends on map iteration order. That takes many tries, because a
		// Go map with two keys iterates in the same order seven times out of eight.
		for range 200 {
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

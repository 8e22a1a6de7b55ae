package history

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// names are the group names that the test's clients use, whether the groups exist or not.
var names = []raft.GroupID{"g1", "g2", "g3", "g4", "g5"}

// clientTimeout is how long a client waits for an answer.
const clientTimeout = 3 * time.Second

// now returns the time since the test run began. The results are strictly increasing.
func (r *run) now() time.Duration {
	r.latest = max(r.latest+1, time.Since(r.began))
	return r.latest
}

func (r *run) open(k kind, name raft.GroupID, via raft.PeerID) *call {
	c := &call{kind: k, name: name, via: via, began: r.now(), ended: never, clock: time.Now()}
	r.judge.records[name] = append(r.judge.records[name], c)
	return c
}

// close records the end of a call, and checks its answer.
func (r *run) close(c *call, err error) {
	c.ended, c.err, c.noGroup = r.now(), err, errors.Is(err, ErrNoGroup)
	if c.noGroup {
		r.Counts["answers that there is no group"]++
	} else if err == nil {
		r.Counts["answers to a "+string(c.kind)]++
	}
	r.judge.check(c)
	r.reportJudged()
}

// reportJudged moves the violations that r.judge has found in the clients' calls into the result of the test run.
func (r *run) reportJudged() {
	for _, f := range r.judge.failures {
		if !r.hasFailed(f.Checker) {
			r.failf(f.Checker, "%s", f.Text)
		}
	}
	r.judge.failures = nil
}

// ask writes to or reads from the named group through m, and returns the finished call.
func (r *run) ask(k kind, name raft.GroupID, m *machine) *call {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	c, mode := r.open(k, name, m.ID), pick(r.choices, []node.ReadMode{node.ReadIndex, node.Lease})
	groups := r.strandedGroups(name)
	var items []int
	var err error
	if k == write {
		c.item = len(r.judge.writes) + 1
		r.judge.writes[c.item] = c
		key := r.choices.oneIn(3)
		r.unlocked(func() { items, err = r.directed.Append(ctx, m.ID, name, c.item, key) })
	} else {
		if k == staleRead {
			mode = node.Stale
		}
		r.unlocked(func() { items, err = r.directed.Items(ctx, m.ID, name, mode) })
	}
	c.items = items
	if err == nil && r.closeStranded(c, groups) {
		return c
	}
	r.close(c, err)
	if k == write && err == nil {
		r.noteServed(c)
	}
	return c
}

// askAll starts a call for each of the names through each of the machines, all at once.
func (r *run) askAll(k kind, machines []*machine, names ...raft.GroupID) {
	for _, m := range machines {
		for _, name := range names {
			r.spawn(func() { r.ask(k, name, m) })
		}
	}
}

// keepAsking sends random reads and writes to named groups until ctx ends. In some test runs it pauses long enough for
// idle groups to stop their heartbeats.
func (r *run) keepAsking(ctx context.Context, d dice) {
	gap := pick(d, []time.Duration{time.Second, time.Second, 4 * time.Second})
	for ; ctx.Err() == nil; r.pause(d.upTo(gap)) {
		r.noteDeletedReplicas()
		r.checkLateWritesAreKept()
		name, k := pick(d, names), pick(d, []kind{write, write, read, staleRead})
		if r.target != nil && d.oneIn(3) {
			name = r.target.alias
		}
		if m := r.anywhere(d); m != nil {
			r.askAll(k, []*machine{m}, name)
		}
	}
}

// noteDeletedReplicas polls for replicas that have disappeared from running machines. A self-managing cluster
// ([Directed]) does not report them through [Program].Deleted.
func (r *run) noteDeletedReplicas() {
	for at := range r.states {
		if r.machine(at.id).up && !r.system.Holds(at.id, at.group) {
			r.observe()
			r.noteDeleted(at)
		}
	}
}

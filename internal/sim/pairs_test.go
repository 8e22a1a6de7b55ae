package sim

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

var (
	pairsFlag = flag.Int("pairs", 0, "TestPairs plays one in this many steps of each pair; 1: all")
	stepFlag  = flag.Int("step", -1, "the one step that TestPairs plays; with -v it prints every event")
)

const pairEnds = "I33 convergence"

// groupShape is a kind of group. Machine 0 founds it with existing data, and adds machines 1 and 2 as voters.
type groupShape struct {
	name string
	// soleVoter makes machine 1 a learner instead, and leaves out machine 2.
	soleVoter bool
	// These are bit sets of machines. Beside a voter whose store can't rewind, the log skips with a joint configuration.
	witnesses, databases uint
	forwardOnly          uint64
	// followerCommit sets that option, and makes each member write and read while the operations meet.
	followerCommit bool
}

var groupShapes = []groupShape{
	{name: "one-voter", soleVoter: true},
	{name: "three-voters"},
	{name: "witness", witnesses: 1 << 2},
	{name: "databases-and-forward-only", databases: 0b1011, forwardOnly: 1 << 2},
	{name: "follower-commit", databases: 0b0010, followerCommit: true},
	{name: "follower-commit-and-witness", witnesses: 1 << 2, followerCommit: true},
}

// TestPairs begins each operation at every step of each other one, and of itself.
func TestPairs(t *testing.T) {
	if *pairsFlag == 0 && *stepFlag < 0 && os.Getenv(mutantGuard) == "" {
		t.Skip("takes minutes: run it with -pairs 1")
	}
	playPairs(t, max(*pairsFlag, 1))
}

// TestScenarioSomePairs is a sample of TestPairs.
func TestScenarioSomePairs(t *testing.T) {
	slow.Test(t)
	playPairs(t, 250/sample(5))
}

// A durable member saves the marker's snapshot again, in full, while the gap is committed. It must then take one more.
func TestScenarioFullSnapshotDuringASkip(t *testing.T) {
	named := func(name string) operation {
		return operations[slices.IndexFunc(operations, func(o operation) bool { return o.name == name })]
	}
	for step := 60; step < 68; step++ {
		playPair(t, groupShape{name: "follower-commit", databases: 0b0010, followerCommit: true}, named("restore-with-skip"), named("snapshot"), step)
	}
}

// playPairs plays one in so many of the table's cases.
func playPairs(t *testing.T, oneIn int) {
	var all tally
	t.Cleanup(func() { t.Logf("%d cases, %d with a follower's commit: %v", all.cases, all.offered, all.outcomes) })
	for _, shape := range groupShapes {
		for _, first := range operations {
			t.Run(shape.name+"/"+first.name, func(t *testing.T) {
				t.Parallel()
				playRow(t, shape, first, oneIn, &all)
			})
		}
	}
}

// playRow plays first by itself, to count its steps, and then beside each operation.
func playRow(t *testing.T, shape groupShape, first operation, oneIn int, all *tally) {
	alone := playPair(t, shape, first, operation{"", func(*task) {}}, -1)
	if !shape.soleVoter { // a sole voter can't hand over, or lose its disk
		require.Equal(t, completed, alone.tasks[0].outcome, "I35 not vacuous")
	}
	for _, second := range operations {
		t.Run(second.name, func(t *testing.T) {
			offset := int(raft.Checksum([]byte(shape.name+first.name+second.name)) % uint32(oneIn))
			for step := offset; step <= alone.steps; step += oneIn {
				if *stepFlag < 0 || step == *stepFlag {
					all.add(playPair(t, shape, first, second, step))
				}
			}
		})
	}
}

// tally counts how the operations have ended.
type tally struct {
	mu       sync.Mutex
	cases    int
	offered  int
	outcomes map[outcome]int
}

func (y *tally) add(p *pair) {
	y.mu.Lock()
	defer y.mu.Unlock()
	if y.outcomes == nil {
		y.outcomes = map[outcome]int{}
	}
	y.cases++
	y.offered += min(p.history.FollowerCommits, 1)
	for _, k := range p.tasks {
		y.outcomes[k.outcome]++
	}
}

// playPair begins second at the given step of first, or after first if the step is negative.
func playPair(t *testing.T, shape groupShape, first, second operation, step int) *pair {
	w := roomy(1, spare)
	w.Witnesses.Machines, w.Databases, w.KeepSnapshots = shape.witnesses, shape.databases, 1
	w.Limits.Replication.BatchBytes = 1 << 20
	w.Limits.FollowerCommit = shape.followerCommit
	p := &pair{shape: shape}
	config := Config{Seed: *fromFlag, Swarm: w, ExistingData: 0xda7a, ForwardOnly: shape.forwardOnly, Script: func(c *Cluster) {
		p.Cluster = c
		p.play(first, second, step)
	}}
	if step >= 0 && step == *stepFlag && testing.Verbose() {
		config.Log = func(line string) { t.Log(line) }
	}
	if f := Run(config).Failure; f != nil {
		t.Logf("replay: go test ./internal/sim -run 'TestPairs/%s/^%s$/^%s$' -from %d -step %d -v",
			shape.name, first.name, second.name, *fromFlag, max(step, 0))
		report(t, f)
	}
	return p
}

// pair is a run with two operations.
type pair struct {
	*Cluster
	shape       groupShape
	founded     bool
	firstBackup []byte
	tasks       []*task
	waits       []wait
	// steps counts the events that have changed a member's progress, from the start of the first operation to that of the
	// second.
	steps int
	// excused is set once the run has met a limit of docs/GUARANTEES.md, after which the group can't go on.
	excused bool
}

// task is an operation in progress.
type task struct {
	*pair
	name    string
	outcome outcome
}

type outcome string

const (
	completed outcome = "completed"
	refused   outcome = "refused"
	// interrupted means that the other operation has stopped the member on which this one ran.
	interrupted outcome = "interrupted"
	// leftOut means that the operation's member is down, or that a majority would lose its data.
	leftOut outcome = "left out"
)

// wait is the rest of an operation, which runs when cond holds.
type wait struct {
	what string
	cond func() bool
	then func()
}

func (k *task) when(what string, cond func() bool, then func()) {
	k.waits = append(k.waits, wait{k.name + ": " + what, cond, then})
}

// within is [task.when] with a timeout.
func (k *task) within(d time.Duration, cond func() bool, then func()) {
	late := false
	k.after(d, func() { late = true })
	k.when("time passes", func() bool { return late || cond() }, then)
}

func (k *task) pause(d time.Duration, then func()) { k.within(d, func() bool { return false }, then) }

func (k *task) refusedIf(yes bool) {
	if yes {
		k.outcome = refused
	}
}

// endIf ends the run if a known limit applies, and reports whether the run has ended.
func (p *pair) endIf(limit checkers.Excuse, applies bool) bool {
	if p.history.Excuse(limit, applies) {
		p.excused = true
		for _, k := range p.tasks {
			k.outcome = leftOut
		}
	}
	return p.excused
}

func (p *pair) play(first, second operation, step int) {
	p.firing = true
	var backup bytes.Buffer
	err := p.members[0].snapshots.Files.Export(&backup, p.members[0].Status.Snapshot.Last)
	p.check(err == nil, "disk", "export the existing data: %v", err)
	p.firstBackup = backup.Bytes()
	if first.name != founding {
		(&task{pair: p, name: founding}).found()
		p.runTasks(func() bool { return false })
		p.elapse(2 * p.swarm.Heartbeat)
	}

	p.begin(first)
	before := p.progress()
	p.runTasks(func() bool {
		now := p.progress()
		p.steps += int(record.Bit(now != before))
		if now != before && p.steps == max(step-1-step%4, 1) {
			p.callEachMember()
		}
		before = now
		return p.steps == step
	})
	// In every other case, a command is in flight when the operations meet.
	if l := p.leader(); l != nil && step%2 == 1 {
		p.writeOne(l)
	}
	p.callEachMember()
	p.begin(second)
	p.runTasks(func() bool { return false })
	if !p.excused {
		p.checkWhole()
	}
}

// callEachMember puts offers to commit in flight, and reads that depend on them, if the group has that option.
func (p *pair) callEachMember() {
	for _, m := range p.members {
		if p.shape.followerCommit && m.up() && !m.Witness && m.Status.Leader != "" {
			p.writeOne(m)
			p.readIn(mode{}, nil, m, 0)
		}
	}
}

func (p *pair) begin(o operation) {
	p.trace.Note(p.now, 0, "BEGIN "+o.name)
	k := &task{p, o.name, completed}
	p.tasks = append(p.tasks, k)
	o.begin(k)
}

// runTasks runs until all operations are over, or until stop returns true between two events.
func (p *pair) runTasks(stop func() bool) {
	for deadline := p.now + 60*p.swarm.Election; ; {
		founder := p.members[0]
		foundsAgain := founder.LostBefore() && founder.Status.Role == core.Candidate && !founder.Configuration().Founded()
		if p.endIf(checkers.SecondFounding, foundsAgain) {
			return
		}
		if at := slices.IndexFunc(p.waits, func(w wait) bool { return w.cond() }); at >= 0 {
			then := p.waits[at].then
			p.waits = slices.Delete(p.waits, at, at+1)
			then()
			continue
		}
		if stop() || len(p.waits) == 0 {
			return
		}
		if !p.step(deadline) {
			p.endIfStateWithheld(false)
			p.check(false, pairEnds, "never: %s%s", p.waits[0].what, p.summary())
		}
	}
}

// memberProgress is the part of a member's state whose every change is a step.
type memberProgress struct {
	situation                                               core.Situation
	last, durable, committed, applied, snapshot, installing raft.Index
	up, saving                                              bool
}

func (p *pair) progress() (all [spare + 1]memberProgress) {
	for i, m := range p.members {
		s := &m.Status
		all[i] = memberProgress{
			s.Situation, s.Last.Index, m.Durable.Last(), s.Committed, s.Applied, s.Snapshot.Last.Index, s.Installing.Last.Index,
			m.up(), m.levels.Saving,
		}
	}
	return all
}

// checkWhole checks that the group serves without further repair, and that every member has all data.
func (p *pair) checkWhole() {
	deadline := p.now + 30*p.swarm.Election
	p.retryUntilAcked("a write is acknowledged", deadline, func() *op {
		if l := p.leader(); l != nil {
			return p.writeOne(l)
		}
		return nil
	})
	p.await("all members vote and agree", func() bool { return p.allVotersListed() && p.allAgree() }, deadline)
	p.settleRestores(deadline)
	for _, m := range p.fullMembers() {
		p.retryUntilAcked(fmt.Sprint("a read is served by m", m.Index), deadline, func() *op { return p.readIn(mode{}, nil, m, 0) })
	}
	// The snapshot of a marker keeps release 9 from starting.
	skips := func(m *member) bool { return m.Status.Snapshot.Configuration.SkipTo.Index != 0 }
	p.await("no skip is left unfinished", func() bool { return p.allAgree() && !slices.ContainsFunc(p.group(), skips) }, deadline)
	p.await("removed members have stepped down, and answered their callers", func() bool {
		return p.allAgree() && !slices.ContainsFunc(p.but(p.leader()), func(m *member) bool {
			return m.up() && (m.Status.Role == core.Leader || len(m.open) > 0)
		})
	}, deadline)
	v := p.history.Members().Verification
	p.check(len(v.Diverged)+len(v.Disputed) == 0, "I30 replicas agree", "a comparison has found a difference: %+v", v)
	p.check(p.report.Stopped == 0, pairEnds, "a member has failed")
	p.checkEnd()
}

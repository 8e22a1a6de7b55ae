package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// overloadRun is the state of one history of [PlayOverload].
type overloadRun struct {
	recorder
	dir     string
	logger  *slog.Logger
	network *transport.Network
	machine MachineKind
	// atomic is true if the program lacks the option typed.NoRollback.
	atomic  bool
	members []*workMember
	// calls holds all calls so far. The index of a call is its job's ID.
	calls []*workCall
	runs  runCounts
	// slowSync is the additional time that each batch of a durable state machine takes.
	slowSync atomic.Int64
}

type overloadOperation struct {
	name string
	play func(*overloadRun, dice)
}

var overloadOperations = []overloadOperation{
	{"a burst", (*overloadRun).burst},
	{"a flood", (*overloadRun).flood},
	{"a flood with a fault", (*overloadRun).floodWithFault},
	{"a flood of hasty callers", (*overloadRun).hastyFlood},
	{"a flood of many commands", (*overloadRun).floodOfManyCommands},
	{"a command turns slow", (*overloadRun).commandTurnsSlow},
	{"a load that fits", (*overloadRun).fittingLoad},
	{"patient callers", (*overloadRun).patientCallers},
	{"an import", (*overloadRun).bulkImport},
	{"many quick callers", (*overloadRun).manyQuickCallers},
	{"a long command", (*overloadRun).longCommand},
	{"a command beyond the limit", (*overloadRun).commandBeyondTheLimit},
}

// OverloadEvents returns the names in Result.Counts that enough histories of [PlayOverload] must all reach.
func OverloadEvents(machine MachineKind) []string {
	names := []string{refusedCalls}
	if machine == Typed {
		names = append(names, restartsByProbe)
	}
	for _, o := range overloadOperations {
		names = append(names, o.name)
	}
	return names
}

// PlayOverload plays a history of one group whose commands take time. They sleep while they hold the state's lock, and
// virtual time stands still while a goroutine waits for a lock. So they can't be a part of the other histories, which
// have queries. Call PlayOverload like [PlayStorage].
func PlayOverload(seed uint64, machine MachineKind, dir string, logger *slog.Logger, only ...string) Result {
	r := &overloadRun{recorder: recorder{began: time.Now()}, dir: dir, logger: logger, network: transport.NewNetwork(seed)}
	r.machine, r.Counts = machine, map[string]int{}
	r.mu.Lock()
	defer r.mu.Unlock()

	d := newDice(seed, 0)
	r.setUp(d)
	choices := filter(overloadOperations, func(o overloadOperation) bool { return len(only) == 0 || slices.Contains(only, o.name) })
	for i := uint64(0); i < 4 && len(choices) > 0 && len(r.Failures) == 0; i++ {
		o := pick(d, choices)
		r.logf("-- %s", o.name)
		o.play(r, newDice(seed, 1+i))
		r.Counts[o.name]++
		r.checkRecovery()
	}
	if len(r.Failures) == 0 {
		r.checkJobs()
	}
	for _, m := range r.members {
		r.kill(m)
	}
	r.unlocked(r.background.Wait)
	return r.Result
}

func (r *overloadRun) setUp(d dice) {
	r.atomic = !d.oneIn(3) && r.machine == Typed
	priorities := pick(d, [][]int{{0}, {0, 0, raft.Witness}, {0, 0, 0}, {0, 0, 0}, {0, 0, 0, 0, 0}})
	r.logf("atomic: %t; priorities: %v", r.atomic, priorities)
	for i, priority := range priorities {
		id := fmt.Sprint("n", i+1)
		r.members = append(r.members, &workMember{Peer: raft.Peer{ID: raft.PeerID(id), Addr: id + ":1", Priority: priority}})
	}
	for _, from := range r.members {
		for _, to := range r.members {
			r.network.SetLink(from.Addr, to.Addr, transport.Link{DelayMin: time.Millisecond, DelayMax: 5 * time.Millisecond})
		}
		r.start(from)
	}
	r.pause(10 * time.Second)
}

// crowd describes callers that all send the same slow command.
type crowd struct {
	via   []*workMember
	takes time.Duration
	// Each caller leaves after patience. If unannounced is set, it cancels a context without a deadline.
	patience    time.Duration
	unannounced bool
}

// newCrowd draws a crowd, and gives the members a first impression of its command, which may be wrong.
func (r *overloadRun) newCrowd(d dice) crowd {
	c := crowd{via: r.full(), takes: 20*time.Millisecond + d.upTo(80*time.Millisecond),
		patience: 4*time.Second + d.upTo(6*time.Second), unannounced: d.oneIn(2)}
	if d.oneIn(2) {
		c.via = []*workMember{pick(d, c.via)}
	}
	r.logf("commands of %v through %d members; callers leave after %v, unannounced: %t", c.takes, len(c.via), c.patience, c.unannounced)
	first, count := c, 30
	if !r.Excuse(checkers.UnmeasuredCommand, !r.atomic) && d.oneIn(2) {
		first.takes, count = 0, 300
	}
	r.awaitCalls(r.send(first, d, count, r.serviceTime(first.takes)))
	return c
}

// serviceTime returns for how long a command occupies the leader.
func (r *overloadRun) serviceTime(takes time.Duration) time.Duration {
	if r.atomic {
		return 2 * takes
	}
	return takes
}

// send begins calls of a crowd at the given interval.
func (r *overloadRun) send(c crowd, d dice, count int, interval time.Duration) (calls []*workCall) {
	for range count {
		calls = append(calls, r.call(pick(d, c.via), slowCommand, c.takes, c.patience, c.unannounced))
		if interval > 0 {
			r.pause(interval)
		}
	}
	return calls
}

// amidTraffic runs f while quick commands arrive, and returns their calls once they have ended.
func (r *overloadRun) amidTraffic(patience time.Duration, f func()) (calls []*workCall) {
	done := false
	r.spawn(func() {
		for full := r.full(); !done; r.pause(300 * time.Millisecond) {
			calls = append(calls, r.call(full[len(calls)%len(full)], quickCommand, 0, patience, false))
		}
	})
	f()
	done = true
	r.awaitCalls(calls)
	return calls
}

func (r *overloadRun) burst(d dice) {
	c, term := r.newCrowd(d), r.term()
	r.awaitCalls(r.send(c, d, 500, 0))
	r.checkNoElection(term)
}

// flood offers three times what the group can serve.
func (r *overloadRun) flood(d dice) {
	const lasts = 20 * time.Second
	c, term := r.newCrowd(d), r.term()
	capacity := int(lasts / r.serviceTime(c.takes))
	var calls []*workCall
	others := r.amidTraffic(5*time.Second, func() {
		calls = r.send(c, d, 3*capacity, r.serviceTime(c.takes)/3)
		r.checkOverloadIsNamed()
	})
	r.awaitCalls(calls)
	r.checkQuickCallsPass(others)
	r.checkServed(calls, capacity*3/4)
	r.checkRefusals(calls)
	r.checkNoElection(term)
}

// hastyFlood has callers with less patience than the windows of all members add up to.
func (r *overloadRun) hastyFlood(d dice) {
	const capacity = 600
	c := crowd{via: r.full(), takes: 20 * time.Millisecond, patience: 1200 * time.Millisecond, unannounced: d.oneIn(2)}
	calls := r.send(c, d, 2*capacity, r.serviceTime(c.takes)/2)
	r.awaitCalls(calls)
	r.checkServed(calls, capacity*2/3)
}

func (r *overloadRun) floodOfManyCommands(d dice) {
	const capacity, takes = 300, 50 * time.Millisecond
	var calls []*workCall
	for _, name := range manyCommands {
		r.awaitCalls([]*workCall{r.call(r.leader(), name, takes, time.Minute, false)})
	}
	for range 3 * capacity {
		calls = append(calls, r.call(pick(d, r.full()), pick(d, manyCommands), takes, 5*time.Second, false))
		r.pause(r.serviceTime(takes) / 3)
	}
	r.awaitCalls(calls)
	r.checkServed(calls, capacity*3/4)
	r.checkRefusals(calls)
}

// commandTurnsSlow floods the group with a command whose mean duration has long been low.
func (r *overloadRun) commandTurnsSlow(d dice) {
	c := crowd{via: r.full(), takes: time.Millisecond, patience: 10 * time.Second}
	r.awaitCalls(r.send(c, d, 1500, 0))
	c.takes = 300 * time.Millisecond
	others := r.amidTraffic(10*time.Second, func() { r.awaitCalls(r.send(c, d, 400, 30*time.Millisecond)) })
	r.checkQuickCallsPass(others)
}

func (r *overloadRun) floodWithFault(d dice) {
	c, m := r.newCrowd(d), pick(d, r.full())
	calls := r.send(c, d, 100+d.IntN(200), c.takes/4)
	if d.oneIn(2) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		// An overloaded group may be unable to transfer its leadership.
		r.unlocked(func() { _, _ = m.node.TransferLeadership(ctx, m.ID) })
		cancel()
	} else {
		r.setCut(m, true)
	}
	calls = append(calls, r.send(c, d, 100+d.IntN(100), c.takes/4)...)
	r.setCut(m, false)
	r.awaitCalls(calls)
}

func (r *overloadRun) setCut(m *workMember, cut bool) {
	link := transport.Link{DelayMin: time.Millisecond, DelayMax: 5 * time.Millisecond, Cut: cut}
	for _, other := range r.members {
		r.network.SetLink(m.Addr, other.Addr, link)
		r.network.SetLink(other.Addr, m.Addr, link)
	}
}

// fittingLoad offers nine tenths of what the group can serve.
func (r *overloadRun) fittingLoad(d dice) {
	c := r.newCrowd(d)
	calls := r.send(c, d, 200, r.serviceTime(c.takes)*10/9)
	r.awaitCalls(calls)
	r.checkServed(calls, len(calls))
}

// patientCallers mixes a batch of Submit with callers that wait for as long as it takes.
func (r *overloadRun) patientCallers(d dice) {
	c, via := r.newCrowd(d), pick(d, r.full())
	c.patience = 5 * time.Minute
	var calls []*workCall
	for range 4 {
		calls = append(calls, r.send(c, d, 30, time.Millisecond)...)
		for range 40 {
			calls = append(calls, r.submit(via, c.takes, via.node.Submit))
		}
	}
	r.awaitCalls(calls)
	r.checkServed(calls, len(calls))
}

// bulkImport sends 20 s of work through SubmitWait. The members may never have run its command.
func (r *overloadRun) bulkImport(d dice) {
	const lasts = 20 * time.Second
	via, takes := pick(d, r.full()), 10*time.Millisecond+d.upTo(60*time.Millisecond)
	r.logf("an import of commands of %v through %s", takes, via.ID)
	r.pause(10 * time.Second)
	var calls []*workCall
	begun := time.Now()
	others := r.amidTraffic(5*time.Second, func() {
		for range lasts / r.serviceTime(takes) {
			calls = append(calls, r.submit(via, takes, func(cmd []byte, done func(node.Result, error), _ ...node.ApplyOption) {
				r.unlocked(func() { via.node.SubmitWait(context.Background(), cmd, done) })
			}))
		}
		r.awaitCalls(calls)
	})
	r.checkServed(append(others, calls...), len(others)+len(calls))
	if took := time.Since(begun); took > lasts*3/2 {
		r.failf(restIsServed, "an import of %v has taken %v", lasts, took)
	}
}

// manyQuickCallers offers a load that a durable state machine with slow syncs can serve only in large batches.
func (r *overloadRun) manyQuickCallers(d dice) {
	syncTime := 50*time.Millisecond + d.upTo(950*time.Millisecond)
	r.logf("a sync takes %v", syncTime)
	r.slowSync.Store(int64(syncTime))
	c := crowd{via: []*workMember{pick(d, r.full())}, patience: 10 * time.Second}
	calls := r.send(c, d, 600, 20*time.Millisecond)
	r.awaitCalls(calls)
	// The limit has only been seen after slow commands, so it is not excused without them.
	followsSlowCommands := slices.ContainsFunc(r.calls, func(c *workCall) bool { return c.Takes > 0 })
	isUnmeasured, failed := r.machine == Durable && syncTime > 500*time.Millisecond && followsSlowCommands, failedCalls(calls)
	hasOtherCause := slices.ContainsFunc(failed, func(c *workCall) bool {
		return !errors.Is(c.err, raft.ErrBusy) && !errors.Is(c.err, context.DeadlineExceeded)
	})
	if r.Excuse(checkers.UnmeasuredBatch, isUnmeasured && len(failed) > 0 && !hasOtherCause) {
		r.logf("%d calls have failed. The members have now measured the sync, so they must serve as many calls again", len(failed))
		r.Counts[checkers.UnmeasuredBatch.String()]++
		calls = r.send(c, d, 600, 20*time.Millisecond)
		r.awaitCalls(calls)
	}
	r.slowSync.Store(0)
	r.checkServed(calls, len(calls))
}

func (r *overloadRun) longCommand(d dice) {
	r.runLong(pick(d, r.full()), time.Second+d.upTo(hangTimeout-2*time.Second))
}

func (r *overloadRun) runLong(via *workMember, takes time.Duration) {
	r.logf("a command of %v through %s", takes, via.ID)
	var long *workCall
	leaders, interims := r.leaders(), r.witnessCampaigns()
	term, patience := r.term(), r.serviceTime(takes)+5*time.Second
	others := r.amidTraffic(patience, func() {
		long = r.call(via, slowCommand, takes, patience, false)
		r.awaitCalls([]*workCall{long})
	})
	r.checkRuns(long)
	// The calls end when an election begins, but its leader is counted only at its end.
	r.await(5*time.Second, func() bool {
		leader := r.members[0].node.Status().Leader
		return leader.ID != "" && leader.Priority != raft.Witness
	})
	changes := r.leaders() - leaders
	replacedOnce := changes == 1 || (changes == 2 && r.witnessCampaigns() > interims)
	if r.Excuse(checkers.LongCommand, !r.atomic && takes >= 5*time.Second && replacedOnce) {
		return
	}
	r.checkNoElection(term)
	r.checkServed(append(others, long), len(others)+1)
}

// commandBeyondTheLimit sends a command that never returns, and restarts the members whose liveness probes fail. Without
// trials such a command would be committed, so it is only long, and no probe may fail.
func (r *overloadRun) commandBeyondTheLimit(d dice) {
	if !r.atomic {
		r.runLong(pick(d, r.full()), 2*hangTimeout)
		return
	}
	r.amidTraffic(5*time.Second, func() {
		r.call(pick(d, r.full()), slowCommand, 24*time.Hour, time.Second+d.upTo(2*hangTimeout), d.oneIn(2))
		// The command may block the leader, and then one more member.
		r.await(2*hangTimeout+10*time.Second, func() bool {
			for _, m := range filter(r.members, func(m *workMember) bool { return !m.isLive() }) {
				r.Counts[restartsByProbe]++
				r.kill(m)
				r.start(m)
			}
			return false
		})
	})
}

func (r *overloadRun) leader() *workMember {
	i := slices.IndexFunc(r.members, func(m *workMember) bool { return m.node.Status().Role == node.Leader })
	return r.members[max(i, 0)]
}

// leaders counts the terms in which the first member has known a leader. An election may take several terms.
func (r *overloadRun) leaders() uint64 { return r.members[0].node.Metrics().LeaderChanges }

// witnessCampaigns counts the elections in which a witness was a candidate. A witness leads only to hand over to a full member.
func (r *overloadRun) witnessCampaigns() (count uint64) {
	for _, m := range r.members {
		if m.Priority == raft.Witness {
			count += m.node.Metrics().Elections
		}
	}
	return count
}

func (r *overloadRun) term() raft.Term { return r.leader().node.Status().Term }

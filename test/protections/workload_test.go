package protections

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// workload is everything that a seed decides about a group. Times count from the beginning of the calls, and costs are
// those on the oldest machine.
type workload struct {
	seed uint64
	deployment
	traffic traffic
	// calls has the calls of the traffic, the burst and the long command, in the order in which they begin.
	calls []call
	// Each of these events may be nil.
	burst *burst
	bulk  *bulkImport
	job   *job
	stall *stall
	stop  *gracefulStop
}

// call is one call of Apply, Do or Read. It begins at its time whether or not earlier calls have ended.
type call struct {
	at     time.Duration
	via    int
	source source
	isRead bool
	command
	// deadline is 0 if the call's context has none.
	deadline time.Duration
	// hidesDeadline makes the caller cancel a context without a deadline instead, as an HTTP server does when its client leaves.
	hidesDeadline bool
}

// source names calls whose times are compared together.
type source string

const (
	steadyCalls source = "steady calls"
	burstCalls  source = "calls of the burst"
	longCall    source = "long command"
)

// traffic describes calls that arrive at random throughout a workload.
type traffic struct {
	lasts time.Duration
	rate  float64
	via   []int
	// cost is the mean cost of a write, and spread says how the costs vary.
	cost      time.Duration
	spread    spread
	readShare float64
	deadline  time.Duration
}

type spread string

const (
	equalCosts       spread = "equal"
	exponentialCosts spread = "exponential"
	fewDearCosts     spread = "one in 50 is dear"
)

// burst is a number of writes that begin at once.
type burst struct {
	at, cost, deadline time.Duration
	via, size          int
}

// bulkImport is a series of rows that one goroutine passes to SubmitWait.
type bulkImport struct {
	at, cost time.Duration
	// pause is the time that the importer needs to produce a row.
	pause     time.Duration
	deadline  time.Duration
	via, rows int
}

// job runs under WhileLeading after each pause. Its steps either read under the state's lock, or are commands.
type job struct {
	pause, step time.Duration
	steps       int
	writes      bool
	// writeInterval is the least time between two commands. Without it, a newer leader would overload the older members.
	writeInterval time.Duration
	// locksDirectly makes the job read without node.Query, so that the member can't see what its commands wait for.
	locksDirectly bool
}

func (j *job) lasts() time.Duration { return time.Duration(j.steps) * max(j.step, j.writeInterval) }

// stall is a single delay in an otherwise healthy group.
type stall struct {
	at, lasts time.Duration
	part      stalledPart
	member    int
}

type stalledPart string

const (
	longCommand    stalledPart = "one long command"
	stalledMachine stalledPart = "the state machine"
	stalledDisk    stalledPart = "the disk"
	stalledLinks   stalledPart = "the links"
)

const (
	// maxBusyShare is the most of the oldest machine's time that the steady calls take. At 0.45, queues stay short.
	maxBusyShare = 0.45
	// maxSharedBusyShare replaces maxBusyShare beside an import, or a job that writes. An import that yields to such calls takes up to
	// 1.33 times as long as one that does not, which is not clearly slower.
	maxSharedBusyShare = 0.25
	// maxBurstShare is the most of its deadline that a burst keeps the oldest machine busy.
	maxBurstShare = 0.4
	// maxLinkStall is short enough that no follower suspects the leader: with a heartbeat interval, it is below 300 ms.
	maxLinkStall = 150 * ms
)

func drawWorkload(seed uint64) *workload {
	w := &workload{seed: seed, deployment: drawDeployment(seed)}
	d := newDice(seed, forTraffic)
	// Most seeds have one event, and some have several.
	main := oneOf(d, -1, forBurst, forImport, forImport, forJob, forStall, forStall)
	if w.kind == plainKind && d.chance(0.25) {
		// A job's reads delay each single command of a plain state machine.
		main = forJob
	}
	has := func(event int) bool { return d.chance(0.08) || event == main }
	hasBurst, hasImport, hasJob, hasStall := has(forBurst), has(forImport), has(forJob), has(forStall)
	if hasJob {
		w.drawJob(newDice(seed, forJob))
	}
	if hasImport {
		w.drawImport(newDice(seed, forImport))
	}
	w.drawTraffic(d, hasStall)
	w.drawArrivals(newDice(seed, forArrivals))
	if hasBurst {
		w.drawBurst(newDice(seed, forBurst))
	}
	if hasStall {
		w.drawStall(newDice(seed, forStall))
	}
	slices.SortStableFunc(w.calls, func(a, b call) int { return cmp.Compare(a.at, b.at) })
	return w
}

func drawDeadline(d dice) time.Duration {
	return oneOf(d, 0, second, 2*second, 5*second, 5*second, 10*second)
}

// drawTraffic keeps a workload to about a thousand calls, because each takes real time.
func (w *workload) drawTraffic(d dice, hasStall bool) {
	t := traffic{lasts: d.duration(16*second, 24*second), rate: d.scale(8, 60), deadline: drawDeadline(d),
		spread: oneOf(d, equalCosts, equalCosts, exponentialCosts, fewDearCosts), readShare: oneOf(d, 0, 0, 0.3)}
	switch {
	case w.job != nil:
		t.lasts, t.rate = 2*w.job.pause+2*w.job.lasts()+2*second, d.scale(6, 16)
		if !w.job.writes {
			// Calls must pile up behind each step for the job to look like slowness.
			t.rate *= 3
			// A call may wait for two steps. With less time, the job itself would fail calls, and a handover would only change which.
			if t.deadline != 0 {
				t.deadline = max(t.deadline, 3*w.job.step)
			}
		}
	case hasStall && d.chance(0.4):
		t.lasts, t.rate = 11*second, d.scale(60, 200)
	case d.chance(0.05):
		t.lasts, t.rate = 14*second, d.scale(100, 400)
	}
	serving := w.serving()
	t.via = oneOf(d, serving, serving, serving[:1], serving[:1], serving[1:2])
	// A caller that follows the leader to another region would pay for the distance outside the group.
	if d.chance(0.25) && len(w.distances) == 1 {
		t.via = []int{theLeader}
	}
	limit := maxBusyShare
	if w.bulk != nil || (w.job != nil && w.job.writes) {
		limit = maxSharedBusyShare
	}
	busy := oneOf(d, d.scale(0.002, limit), d.between(limit/2, limit))
	t.cost = rounded(min(times(second, busy/t.rate/w.kind.runs()), 30*ms))
	w.traffic = t
}

func (w *workload) drawArrivals(d dice) {
	t := w.traffic
	gap := times(second, 1/t.rate)
	for at := d.gap(gap); at < t.lasts; at += d.gap(gap) {
		c := call{at: at, via: oneOf(d, t.via...), source: steadyCalls, isRead: d.chance(t.readShare), deadline: t.deadline}
		c.Cost = t.cost
		switch {
		case t.spread == exponentialCosts:
			c.Cost = d.gap(t.cost)
		case t.spread == fewDearCosts && d.chance(1.0/50):
			c.Cost, c.isDear = 10*t.cost, true
		case t.spread == fewDearCosts:
			c.Cost = t.cost * 40 / 49
		}
		w.calls = append(w.calls, c)
	}
}

func (w *workload) drawBurst(d dice) {
	b := &burst{at: d.duration(second, 12*second), via: oneOf(d, w.serving()...), size: int(d.scale(30, 800)), deadline: drawDeadline(d)}
	work := times(cmp.Or(b.deadline, 5*second), d.scale(0.01, maxBurstShare))
	b.cost = rounded(times(work, 1/float64(b.size)/w.kind.runs()))
	for range b.size {
		w.calls = append(w.calls, call{at: b.at, via: b.via, source: burstCalls, command: command{Cost: b.cost}, deadline: b.deadline})
	}
	w.burst = b
}

func (w *workload) drawImport(d dice) {
	b := &bulkImport{at: d.duration(second, 5*second), via: oneOf(d, 0, oneOf(d, w.serving()[1:]...)), rows: int(d.scale(200, 2000)),
		deadline: oneOf(d, 0, patience)}
	work := oneOf(d, d.duration(100*ms, 8*second), d.duration(8*second, 16*second))
	b.cost = rounded(times(work, 1/float64(b.rows)/w.kind.runs()))
	if d.chance(0.25) {
		// Each paced row is replicated alone, which takes more real time.
		b.rows, b.cost = b.rows/3, 3*b.cost
		b.pause = rounded(times(work, d.between(0.5, 1.5)/float64(b.rows)))
	}
	w.bulk = b
}

func (w *workload) drawJob(d dice) {
	j := &job{pause: d.duration(12*second, 20*second), step: d.duration(150*ms, 900*ms), writes: w.kind.isTyped() || d.chance(0.15)}
	if j.writes {
		j.step = d.duration(30*ms, 80*ms)
		j.writeInterval = times(j.step, w.kind.runs()/(0.9-maxSharedBusyShare))
	}
	j.steps = int(d.duration(7*second, 12*second) / max(j.step, j.writeInterval))
	// Without batches, only one command would get the lock after each step, which is an overload.
	j.locksDirectly = !j.writes && w.kind.hasBatches() && d.chance(0.4)
	w.job = j
}

func (w *workload) drawStall(d dice) {
	s := &stall{at: d.duration(second/2, w.traffic.lasts/4), member: oneOf(d, 0, oneOf(d, w.serving()...)),
		part: oneOf(d, longCommand, longCommand, longCommand, stalledMachine, stalledMachine, stalledDisk, stalledLinks)}
	switch s.part {
	case longCommand:
		s.lasts = rounded(times(second, d.between(1, 6)/w.kind.runs()))
		w.calls = append(w.calls, call{at: s.at, via: s.member, source: longCall, deadline: time.Minute,
			command: command{Cost: s.lasts, isDear: d.chance(0.7)}})
	case stalledMachine:
		s.lasts = d.duration(300*ms, 4*second)
	case stalledDisk:
		s.lasts = d.duration(200*ms, 3*second)
	case stalledLinks:
		s.lasts = d.duration(30*ms, maxLinkStall)
	}
	w.stall = s
}

// eventTime returns how long the burst, the stall and one run of the job occupy the oldest machine.
func (w *workload) eventTime() (total time.Duration) {
	if w.burst != nil {
		total += times(w.burst.cost, float64(w.burst.size)*w.kind.runs())
	}
	if w.stall != nil {
		total += times(w.stall.lasts, w.kind.runs())
	}
	if w.job != nil {
		total += w.job.lasts()
	}
	return total
}

func (w *workload) String() string {
	var b strings.Builder
	t := w.traffic
	var via []string
	for _, member := range t.via {
		via = append(via, nameOf(member))
	}
	fmt.Fprintf(&b, "%v\n  for %v, %.0f calls a second through %v: cost %v (%s), %.0f%% reads, deadline %v",
		w.deployment, t.lasts, t.rate, via, t.cost, t.spread, 100*t.readShare, t.deadline)
	if e := w.burst; e != nil {
		fmt.Fprintf(&b, "\n  at %v, a burst of %d writes through %s: cost %v, deadline %v", e.at, e.size, nameOf(e.via), e.cost, e.deadline)
	}
	if e := w.bulk; e != nil {
		fmt.Fprintf(&b, "\n  at %v, an import of %d rows through %s: cost %v, pause %v, deadline %v",
			e.at, e.rows, nameOf(e.via), e.cost, e.pause, e.deadline)
	}
	if e := w.job; e != nil {
		fmt.Fprintf(&b, "\n  after each %v, the leader's job has %d steps of %v; writes: %v, locks directly: %v",
			e.pause, e.steps, e.step, e.writes, e.locksDirectly)
	}
	if e := w.stall; e != nil {
		fmt.Fprintf(&b, "\n  at %v, a stall of %v: %s of %s", e.at, e.lasts, e.part, nameOf(e.member))
	}
	if w.stop != nil {
		fmt.Fprintf(&b, "\n  at %v, %s stops gracefully", w.stop.at, nameOf(0))
	}
	return b.String()
}

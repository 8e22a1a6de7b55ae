package calltime

import (
	"sync/atomic"
	"time"
)

const (
	// quickStride is how many quick commands share one reading of the clock, if they are applied one at a time.
	quickStride = 16
	// meterPeriod is the running time after which a Meter begins a new sample. Its mean covers that sample and the one
	// before. The period is short, because the mixture of quick and slow commands may change at any moment.
	meterPeriod = 250 * time.Millisecond
	// maxProbeCalls limits [Meter.MinCalls].
	maxProbeCalls = 16
	// firstProbeCalls is the least number of calls that yields a batch of two, even if the first call forms a batch of its own.
	firstProbeCalls = 3
	// farLarger is the factor between the sizes of two batches from which the commands of the smaller one hardly count.
	farLarger = 5
)

// Meter estimates the cost of a plain state machine's commands, as [History.Estimate] does for those of package typed. Plain
// commands have no names, so they share one estimate.
//
// Only the applier's goroutine may call the methods that record, which do nothing on a nil Meter. The others may be
// called concurrently. Quick commands cause no allocation, and take no lock.
type Meter struct {
	// Now reads the Host's clock.
	Now func() time.Duration
	// Throttled reports whether calls are waiting because of the estimate.
	Throttled func() bool
	// QueryWait, if set, returns when the applier last stopped waiting for the lock that a query held, and whether a query
	// that has begun before the present command is still running.
	QueryWait func() (ended time.Duration, waits bool)

	// begun is when the commands that are running began, or 0, and running is their number.
	begun, running atomic.Int64
	// ranBesideQuery is set if the last long run has ended before an earlier query, which thus holds no lock that commands need.
	ranBesideQuery atomic.Bool
	// mean and latest are the [Estimate] as of the last run.
	mean, latest atomic.Int64
	// busy is the total cost of the finished commands that were not quick, and stalled is the part that stalls have taken.
	busy, stalled atomic.Int64
	// overhead is the part of a batch's duration that does not depend on its size, such as a sync, or the wait for a
	// lock. It counts for no command. Otherwise smaller batches would raise the estimate, and so shrink further.
	overhead atomic.Int64
	// uncompared counts the throttled batches since two could last be compared.
	uncompared atomic.Int64
	// awaitsComparison is set from the first batch until two batches could be compared.
	awaitsComparison atomic.Bool
	quick            streak

	// Only the applier's goroutine uses the remaining fields.

	previous, current tally
	// currentAge is the running time that the current sample covers, including the overhead.
	currentAge time.Duration
	// lastCost is the cost of one command in the latest run that was no stall.
	lastCost time.Duration
	stalls   stallDetector
	// reference is the batch with which the next ones are compared, and apparentOverhead is the last comparison's result.
	reference        sample
	apparentOverhead time.Duration
	// shortest is the batch that has taken the least time of all.
	shortest sample
}

// sample says how long a number of commands have taken together.
type sample struct {
	commands int64
	took     time.Duration
}

func (s sample) plus(t sample) sample { return sample{s.commands + t.commands, s.took + t.took} }

func (s sample) mean() time.Duration { return s.took / time.Duration(s.commands) }

// tally is the sample of a number of runs.
type tally struct {
	sample
	runs int64
}

// without returns t as if each run had been shorter by the overhead. Runs that have taken no more than that are forgotten.
func (t tally) without(overhead time.Duration) tally {
	t.took -= time.Duration(t.runs) * overhead
	if t.took <= 0 {
		return tally{}
	}
	return t
}

// Stride returns how many calls of the state machine's Apply method may be recorded as one run.
func (m *Meter) Stride() int {
	if m.isQuick() {
		return quickStride
	}
	return 1
}

func (m *Meter) isQuick() bool { return m.mean.Load() == 0 && m.latest.Load() == 0 }

// Begin records that a run of at least one command begins.
func (m *Meter) Begin(commands int) {
	if m != nil {
		m.running.Store(int64(commands))
		m.begun.Store(int64(m.Now()))
	}
}

func (m *Meter) queryWait() (ended time.Duration, waits bool) {
	if m.QueryWait == nil {
		return 0, false
	}
	return m.QueryWait()
}

// End records the end of a run whose commands were applied one at a time.
func (m *Meter) End() {
	if m == nil {
		return
	}
	if run, isStall := m.finish(); !isStall {
		m.add(run, 0)
	}
	m.begun.Store(0)
}

// EndBatch records the end of a run that was one call of ApplyBatch.
func (m *Meter) EndBatch() {
	if m == nil {
		return
	}
	stall := m.stalls.justEnded()
	batch, isStall := m.finish()
	if m.reference.commands == 0 {
		m.reference, m.shortest = batch, batch
		m.awaitsComparison.Store(true)
	}
	if batch.took < m.shortest.took {
		m.shortest = batch
	}
	// A stall that the next batch repeats may be a rise of the overhead, about which the earlier batches say nothing.
	if stall.commands > 0 && (batch.took-stall.took).Abs() < stall.took/4 {
		m.reference = stall
	}
	if !isStall {
		m.add(batch, m.learnOverhead(batch))
	}
	m.begun.Store(0)
}

// finish returns the run that has just ended, and records the run if it was a stall. The caller resets m.begun only after the new
// estimate is published, so that a slow command never looks quick in between.
func (m *Meter) finish() (run sample, isStall bool) {
	span, overhead := Span{time.Duration(m.begun.Load()), m.Now()}, time.Duration(m.overhead.Load())
	if span.Length() >= longUse {
		waitEnded, besideQuery := m.queryWait()
		m.ranBesideQuery.Store(besideQuery)
		if !besideQuery {
			span.Begun = min(max(span.Begun, waitEnded), span.Ended)
		}
	}
	run = sample{m.running.Load(), span.Length()}
	m.quick.add(run)
	expected := overhead + time.Duration(run.commands)*max(time.Duration(m.mean.Load()), minCost)
	if !m.stalls.add(span, run.commands, expected) {
		return run, false
	}
	m.latest.Store(int64(m.stalls.suspicion()))
	m.stalled.Add(int64(run.took - overhead))
	m.busy.Add(int64(run.took - overhead))
	return run, true
}

func (m *Meter) add(run sample, overhead time.Duration) {
	m.currentAge += run.took
	// The overhead is only a guess, and an estimate near 0 would admit all waiting calls at once. So it may at most halve
	// the cost from one run to the next.
	least := min(run.took, m.lastCost/2*time.Duration(run.commands))
	run.took = max(run.took-overhead, least)
	m.lastCost = run.mean()
	m.current = tally{m.current.plus(run), m.current.runs + 1}
	mean := unlessQuick(m.previous.plus(m.current.sample).mean())
	m.mean.Store(int64(mean))
	m.latest.Store(int64(unlessQuick(max(m.lastCost, m.stalls.suspicion()))))
	if mean == 0 {
		// Forget the quick commands, so that their number does not hide the next slow one.
		m.previous, m.current, m.currentAge = tally{}, tally{}, 0
		return
	}
	m.busy.Add(int64(run.took))
	if m.currentAge >= meterPeriod {
		m.previous, m.current, m.currentAge = m.current, tally{}, 0
	}
}

// learnOverhead updates the overhead after a batch, and returns it. Two batches of which one is at least twice as large
// show how long an empty one would take.
func (m *Meter) learnOverhead(batch sample) time.Duration {
	small, large := m.reference, batch
	if small.commands > large.commands {
		small, large = large, small
	}
	switch {
	case batch.took < minCost:
		m.reference = batch
		m.uncompared.Store(0)
	case large.commands >= 2*small.commands:
		each := max(large.took-small.took, 0) / time.Duration(large.commands-small.commands)
		m.apparentOverhead = max(min(small.took, large.took)-each*time.Duration(small.commands), 0)
		m.reference = batch
		m.uncompared.Store(0)
		m.awaitsComparison.Store(false)
	case !m.isQuick() && m.Throttled():
		m.uncompared.Add(1)
	}
	m.apparentOverhead = min(m.apparentOverhead, batch.took)
	// One slow command in each batch looks like overhead too. So believe only half of a rise with each batch.
	before := time.Duration(m.overhead.Load())
	overhead := min(m.apparentOverhead, (before+m.apparentOverhead)/2)
	// But slow commands don't explain a time that every batch so far has taken, even a small one. The earlier samples have counted it by mistake.
	if certain := min(m.apparentOverhead, m.shortest.took); certain > overhead && m.shortest.commands < maxProbeCalls {
		overhead = certain
		m.previous, m.current = m.previous.without(certain), m.current.without(certain)
		m.lastCost, m.stalls = max(m.lastCost-certain, 0), stallDetector{}
	}
	// A comparison fails if the commands of its batches differ. But for a far larger batch, the time of the shortest one is
	// either overhead, or a small error.
	if batch.commands >= farLarger*m.shortest.commands && batch.mean() >= minCost {
		overhead = max(overhead, m.shortest.took)
	}
	m.overhead.Store(int64(overhead))
	return overhead
}

// MinCalls returns how many calls to have under way, whatever they cost. The number rises while the throttle keeps all
// batches equally small, because only a larger batch can reveal that their duration is overhead.
func (m *Meter) MinCalls() int {
	calls := int(min(m.uncompared.Load(), maxProbeCalls))
	if m.awaitsComparison.Load() {
		return max(calls, firstProbeCalls)
	}
	return calls
}

// Estimate returns the time that one more command would take.
func (m *Meter) Estimate(now time.Duration) Estimate {
	var present time.Duration
	if took := m.unfinished(now); took >= longUse {
		present = sample{m.running.Load(), took}.mean()
	}
	return Estimate{Mean: time.Duration(m.mean.Load()), Latest: max(present, time.Duration(m.latest.Load()))}
}

// Cost is short for the cost of [Meter.Estimate].
func (m *Meter) Cost(now time.Duration) time.Duration { return m.Estimate(now).Cost() }

// JustRan returns the time of the command whose result the applier is delivering. That is its equal share of the present run, or
// of the batch that has just ended.
func (m *Meter) JustRan(now time.Duration) time.Duration {
	if m.begun.Load() == 0 {
		return time.Duration(m.latest.Load())
	}
	return sample{m.running.Load(), m.unfinished(now)}.mean()
}

// SteadilyBusy is like [History.SteadilyBusy]. The present run counts for as long as it was expected to take.
func (m *Meter) SteadilyBusy(now time.Duration) time.Duration {
	expected := time.Duration(m.running.Load() * m.mean.Load())
	return time.Duration(m.busy.Load()-m.stalled.Load()) + min(m.unfinished(now), expected)
}

// Busy is like [History.Busy], but includes the present run, whose first callers may already have their results.
func (m *Meter) Busy(now time.Duration) time.Duration {
	return time.Duration(m.busy.Load()) + m.unfinished(now)
}

// unfinished returns what the commands that are running have cost so far.
func (m *Meter) unfinished(now time.Duration) time.Duration {
	begun := time.Duration(m.begun.Load())
	if begun == 0 {
		return 0
	}
	if now-begun >= longUse && !m.ranBesideQuery.Load() {
		waitEnded, waits := m.queryWait()
		if waits {
			return 0
		}
		begun = max(begun, waitEnded)
	}
	return max(now-begun-time.Duration(m.overhead.Load()), 0)
}

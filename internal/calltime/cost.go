package calltime

import (
	"cmp"
	"math"
	"time"
)

const (
	// minCost is the least mean duration for which a command's cost is tracked. As many quicker commands as a member
	// accepts are done in a few seconds.
	minCost = 100 * time.Microsecond
	// costSample is how much of a command's latest running time counts for its mean duration.
	costSample = 2 * time.Second
	// shareDecay is the time constant of the moving average in [Load].
	shareDecay = 3 * time.Second
)

// cost describes the recent runs of one command, including its trials.
type cost struct {
	// Apart from stalls, the command has taken the time busy for this number of runs. Both are scaled down so that busy stays within costSample.
	busy time.Duration
	runs float64
	// last is the duration of the latest run.
	last time.Duration
	// Trials have a detector of their own, because a long trial and the run that follows it are one stall.
	runStalls, trialStalls stallDetector
	// share is the fraction of the time for which the command occupied the state, as a moving average up to endedAt.
	share   float64
	endedAt time.Duration
}

func (c cost) mean() time.Duration {
	if c.runs == 0 {
		return 0
	}
	return time.Duration(float64(c.busy) / c.runs)
}

func (c cost) estimate() Estimate {
	return Estimate{Mean: unlessQuick(c.mean()), Latest: unlessQuick(max(c.last, c.runStalls.suspicion()))}
}

func (c cost) shareAt(now time.Duration) float64 { return c.share * decay(now-c.endedAt) }

func decay(d time.Duration) float64 { return math.Exp(-float64(max(d, 0)) / float64(shareDecay)) }

// with returns the cost after one more use, and reports whether the use was a stall.
func (c cost) with(u *Use) (_ cost, isStall bool) {
	took := u.Length()
	c.share, c.endedAt, c.last = c.shareAt(u.Ended)+1-decay(took), u.Ended, took
	stalls := &c.runStalls
	if u.Kind == ByTrial {
		stalls = &c.trialStalls
	}
	if stalls.add(u.Span, 1, c.mean()) {
		return c, true
	}
	c.busy, c.runs = c.busy+took, c.runs+1
	if c.busy > costSample {
		c.busy, c.runs = costSample, c.runs*float64(costSample)/float64(c.busy)
	}
	return c, false
}

func (u *Use) runsCommand() bool { return u.Kind == ByCommand || u.Kind == ByTrial }

// addCost adds a finished use to the cost of its command. The caller holds h.mu.
func (h *History) addCost(u *Use) {
	c, tracked := h.costs[u.Name]
	if (!tracked && u.Length() < minCost) || !u.runsCommand() {
		return
	}
	c, isStall := c.with(u)
	if isStall {
		h.stalled.Add(int64(u.Length()))
	}
	h.busy.Add(int64(u.Length()))
	switch {
	case c.estimate().Cost() == 0 && !c.runStalls.remembers(u.Ended):
		delete(h.costs, u.Name)
	case h.costs == nil:
		h.costs = map[string]cost{u.Name: c}
	default:
		h.costs[u.Name] = c
	}
	h.hasCosts.Store(len(h.costs) > 0)
}

// Busy returns for how long commands and their trials have occupied the state so far. It leaves out quick commands, and
// takes no lock.
func (h *History) Busy() time.Duration { return time.Duration(h.busy.Load()) }

// SteadilyBusy is like [History.Busy], but leaves out stalls. A single long run does not show that more calls arrive than the
// state machine can serve.
func (h *History) SteadilyBusy() time.Duration { return h.Busy() - time.Duration(h.stalled.Load()) }

// HasCosts reports whether [History.Estimate] may be positive for any command. It takes no lock.
func (h *History) HasCosts(now time.Duration) bool {
	begun := time.Duration(h.commandBegun.Load())
	return h.hasCosts.Load() || (begun != 0 && now-begun >= longUse)
}

// Estimate returns the duration of a command's next run. It is zero if the command is quick, or has never run.
func (h *History) Estimate(command string, now time.Duration) Estimate {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.costs[command].estimate()
	for _, u := range h.running {
		if u.Kind == ByCommand && u.Name == command && now-u.Begun >= longUse {
			e.Latest = max(e.Latest, now-u.Begun)
		}
	}
	return e
}

// Load says how commands and their trials have occupied the state in the last few seconds. It leaves out quick commands.
type Load struct {
	// Total is the fraction of the time that all commands have taken.
	Total float64
	// Command has taken the largest fraction, which is Share. Cost is the mean duration of its runs, or that of
	// its only run.
	Command string
	Share   float64
	Cost    time.Duration
}

// Load returns the state's recent load. A command that is still running counts as if it ended now.
func (h *History) Load(now time.Duration) (l Load) {
	h.mu.Lock()
	defer h.mu.Unlock()
	add := func(name string, c cost) {
		share := c.shareAt(now)
		l.Total += share
		if share > l.Share {
			l.Command, l.Share, l.Cost = name, share, cmp.Or(c.mean(), c.last)
		}
	}
	var running string
	for _, u := range h.running {
		if u.runsCommand() && u.Begun < now {
			running = u.Name
			u.Ended = now
			c, _ := h.costs[u.Name].with(&u)
			add(u.Name, c)
		}
	}
	for name, c := range h.costs {
		if name != running {
			add(name, c)
		}
	}
	return l
}

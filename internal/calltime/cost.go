package calltime

import (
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
	// The command has taken the time busy for this number of runs. Both are scaled down so that busy stays within costSample.
	busy time.Duration
	runs float64
	// last is the duration of the latest run.
	last time.Duration
	// share is the fraction of the time for which the command occupied the state, as a moving average up to endedAt.
	share   float64
	endedAt time.Duration
}

func (c cost) mean() time.Duration { return time.Duration(float64(c.busy) / c.runs) }

func (c cost) shareAt(now time.Duration) float64 { return c.share * decay(now-c.endedAt) }

func decay(d time.Duration) float64 { return math.Exp(-float64(max(d, 0)) / float64(shareDecay)) }

// with returns the cost after one more run.
func (c cost) with(run Span) cost {
	c.share, c.endedAt = c.shareAt(run.Ended)+1-decay(run.Length()), run.Ended
	c.busy, c.runs, c.last = c.busy+run.Length(), c.runs+1, run.Length()
	if c.busy > costSample {
		c.busy, c.runs = costSample, c.runs*float64(costSample)/float64(c.busy)
	}
	return c
}

func (u *Use) runsCommand() bool { return u.Kind == ByCommand || u.Kind == ByTrial }

// addCost adds a finished use to the cost of its command. The caller holds h.mu.
func (h *History) addCost(u *Use) {
	c, tracked := h.costs[u.Name]
	if (!tracked && u.Length() < minCost) || !u.runsCommand() {
		return
	}
	c = c.with(u.Span)
	h.busy.Add(int64(u.Length()))
	switch {
	case c.mean() < minCost:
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

// HasCosts reports whether [History.Cost] is positive for any command. It takes no lock.
func (h *History) HasCosts(now time.Duration) bool {
	begun := time.Duration(h.commandBegun.Load())
	return h.hasCosts.Load() || (begun != 0 && now-begun >= longUse)
}

// Cost estimates the duration of a command's next run. It is 0 if the command is quick, or has never run.
//
// The estimate is the mean of the latest runs, unless the last run or the present one is longer. When a command turns
// slow, the mean follows only after several runs, and minutes of work could enter the log meanwhile.
func (h *History) Cost(command string, now time.Duration) (estimate time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c, tracked := h.costs[command]; tracked {
		estimate = max(c.mean(), c.last)
	}
	for _, u := range h.running {
		if u.Kind == ByCommand && u.Name == command && now-u.Begun >= longUse {
			estimate = max(estimate, now-u.Begun)
		}
	}
	return estimate
}

// Load says how commands and their trials have occupied the state in the last few seconds. It leaves out quick commands.
type Load struct {
	// Total is the fraction of the time that all commands have taken.
	Total float64
	// Command has taken the largest fraction, which is Share. Cost is the mean duration of its runs.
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
			l.Command, l.Share, l.Cost = name, share, c.mean()
		}
	}
	var running string
	for _, u := range h.running {
		if u.runsCommand() && u.Begun < now {
			running = u.Name
			add(u.Name, h.costs[u.Name].with(Span{u.Begun, now}))
		}
	}
	for name, c := range h.costs {
		if name != running {
			add(name, c)
		}
	}
	return l
}

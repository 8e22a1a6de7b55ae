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
	costSample = 250 * time.Millisecond
	// shareDecay is the time constant of the moving average in [Load].
	shareDecay = 3 * time.Second
)

// cost describes the recent runs of one command, including its trials.
type cost struct {
	// The command has taken the time busy for this number of runs. Both are scaled down so that busy stays within costSample.
	busy time.Duration
	runs float64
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
	c.busy, c.runs = c.busy+run.Length(), c.runs+1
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

// HasCosts reports whether [History.Cost] is positive for any command. It takes no lock.
func (h *History) HasCosts() bool { return h.hasCosts.Load() }

// Cost returns the mean duration of the latest runs of a command. It is 0 if the command is quick, or has never run.
func (h *History) Cost(command string) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c, tracked := h.costs[command]; tracked {
		return c.mean()
	}
	return 0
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

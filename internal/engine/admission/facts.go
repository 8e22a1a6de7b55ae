package admission

import "time"

// minWindowTime is the least running time for which a member may have slow commands under way. The window must
// outlast a commit, or the state machine would be idle meanwhile. So it is half an election timeout if that is more.
const minWindowTime = 500 * time.Millisecond

// Facts describes a member and its state machine at the time Now.
type Facts struct {
	Now, ElectionTimeout time.Duration
	// Leads is set if the member is the leader.
	Leads bool
	// Named is set if commands have names, each with its own [Estimate]. The commands of a plain state machine have none.
	Named bool
	// Busy is how long the state machine has worked on slow commands so far. SteadilyBusy leaves out single stalls.
	Busy, SteadilyBusy time.Duration
	// MinCalls is how many calls must be under way, whatever they cost, so that the fixed time of a batch can be measured.
	MinCalls int
}

// window returns the running time for which the member may have slow commands under way.
func (f Facts) window() time.Duration { return max(minWindowTime, f.ElectionTimeout/2) }

// leastBacklog returns the running time that any call is expected to wait for in the log.
func (f Facts) leastBacklog() time.Duration { return scale(f.window(), backlogWindows) }

// maxReserve returns the longest time that a proposed command should need. The leader tries or refuses a command after little more
// than an election timeout.
func (f Facts) maxReserve() time.Duration { return f.ElectionTimeout * 3 / 2 }

// Estimate says how long one more command would run. Each field is 0 if the command is quick, or has never run.
type Estimate struct {
	// Mean is the mean of the recent runs. Latest is the time that the last or the present run suggests.
	Mean, Latest time.Duration
}

func (e Estimate) cost() time.Duration { return max(e.Mean, e.Latest) }

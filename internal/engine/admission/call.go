package admission

import "time"

const (
	// lastReserveShare is the part of its reserve with which a call is refused at the latest. The refusal may still have to reach
	// another process.
	lastReserveShare = 0.25
	// steadyShare is the share of a call's wait from which the state machine counts as steadily busy. It is below a half,
	// because a follower does not see the time of the leader's trials.
	steadyShare = 1.0 / 3
	// backlogWindows is the backlog up to which more calls may pass than the estimate allows. It is above 1, so that calls
	// also pass beside an import, which keeps a backlog of one window. With a plain state machine, a short backlog lets no
	// quick command pass, so the backlog may be up to half of a call's remaining time.
	backlogWindows = 1.25
	// hastyShare is the part of another call's time up to which a call is hasty. The other call may wait for that part at least, so
	// a call with more time is served in the order of arrival too.
	hastyShare = 0.75
)

// Call describes one attempt of a call of Apply.
type Call struct {
	// Command is the name of the command. It is empty unless Facts.Named is set.
	Command string
	// Tried is set if the leader runs the command twice, because of its trial.
	Tried bool
	// WaitedBefore is set if the command has already waited in an earlier attempt.
	WaitedBefore bool
	// Begun is when the first attempt began. Deadline is 0 if the call has none.
	Begun, Deadline time.Duration
}

// NeedsTicket reports whether the call must pass the [Throttle]. pending is the number of the member's pending commands.
func (c Call) NeedsTicket(f Facts, e Estimate, pending int64) bool {
	if f.Named {
		return e.cost() > 0
	}
	// One estimate covers all pending commands. If they fit into the narrowest window, a ticket would only cost time.
	return c.Deadline != 0 && float64(e.cost())*float64(pending) > narrowShare*float64(f.window())
}

// reserve returns the time that a call with a deadline should have left when it is proposed. A command that is proposed later would
// probably end with an unknown outcome, whereas a refusal is safe to retry.
func (c Call) reserve(f Facts) time.Duration {
	return min(f.maxReserve(), (c.Deadline-c.Begun)/4)
}

// backlog returns the running time that the call can afford to find before it in the log, if it is proposed at the given time.
func (c Call) backlog(f Facts, proposed time.Duration) time.Duration {
	backlog := f.leastBacklog()
	if f.Named {
		return backlog
	}
	return max(backlog, min(f.maxReserve(), (c.Deadline-proposed)/2))
}

// mayPass reports whether the call has clearly less time than an older call. Such a call is called hasty, and the older one patient.
func (c Call) mayPass(older Call) bool {
	return c.Deadline != 0 && (older.Deadline == 0 || c.Deadline-c.Begun <= scale(older.Deadline-older.Begun, hastyShare))
}

// runs returns how often the leader runs the command.
func (c Call) runs() time.Duration {
	if c.Tried {
		return 2
	}
	return 1
}

// ProposeBy returns the time from which a call with a deadline has too little time left for another attempt in an overloaded group.
func (c Call) ProposeBy(f Facts) time.Duration { return c.Deadline - c.reserve(f) }

// RetryBy returns the time at which a call with a deadline stops waiting for room, if commands now take the given time from their
// proposal to their result. That figure may be outdated, so the call waits for an eighth of its time in any case.
func (c Call) RetryBy(f Facts, latency time.Duration) time.Duration {
	return min(c.ProposeBy(f), max(c.Deadline-latency-latency/4, c.Begun+(c.Deadline-c.Begun)/8))
}

// IsTooLate reports whether the call has a deadline, and [Call.ProposeBy] has come.
func (c Call) IsTooLate(f Facts) bool { return c.Deadline != 0 && f.Now >= c.ProposeBy(f) }

// Wait decides for how long a call with a deadline waits for its ticket.
//
// Only a state machine that was steadily busy justifies a refusal while the call still has its reserve. Otherwise the call has
// waited for a stall, which may end at any moment, and so waits for most of the reserve too.
type Wait struct {
	// Until is when to call [Wait.Extend].
	Until time.Duration
	// extension is by how much Until may still be postponed, unless Facts.SteadilyBusy has reached overloadedAt.
	extension, overloadedAt time.Duration
}

// BeginWait returns the wait of a call with a deadline whose ticket was not granted at once.
func (c Call) BeginWait(f Facts) Wait {
	until := c.ProposeBy(f)
	return Wait{
		Until:        until,
		extension:    scale(c.reserve(f), 1-lastReserveShare),
		overloadedAt: f.SteadilyBusy + scale(until-f.Now, steadyShare),
	}
}

// Extend postpones w.Until, or returns false if the call must be refused.
func (w *Wait) Extend(f Facts) bool {
	if w.extension <= 0 || f.SteadilyBusy >= w.overloadedAt {
		return false
	}
	w.Until, w.extension = f.Now+w.extension, 0
	return true
}

func scale(d time.Duration, by float64) time.Duration { return time.Duration(float64(d) * by) }

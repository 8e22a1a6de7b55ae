package replica

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps the commands of Apply with their callers while the state machine has no time for them, and refuses
// them shortly before their deadlines. The commands of Submit have no caller that could leave, so they are not affected.
// For those of SubmitWait, see submit_window.go. See also docs/internals/decisions/0035-overload.md.

const (
	// minWindowTime is the least running time for which a member may have slow commands under way. The window must
	// outlast a commit, or the state machine would be idle meanwhile. So it is half an election timeout if that is more.
	minWindowTime = 500 * time.Millisecond

	// lastReserveShare is the part of its reserve with which a call is refused at the latest; see [Replica.awaitTicket]. The
	// refusal may still have to reach another process.
	lastReserveShare = 0.25
	// steadyShare is the share of a call's wait from which the state machine counts as steadily busy. It is below a half,
	// because a follower does not see the time of the leader's trials.
	steadyShare = 1.0 / 3
	// backlogWindows is the backlog up to which more calls may pass than the estimate allows. It is above 1, so that calls
	// also pass beside an import, which keeps a backlog of one window. With a plain state machine, a short backlog lets no
	// quick command pass, so the backlog may be as long as a call's reserve.
	backlogWindows = 1.25

	// A member reports an overload for refusalMemory after it has refused a command. A leader also does so while commands take
	// overloadedShare of its time, because other members may be refusing some.
	refusalMemory   = 15 * time.Second
	overloadedShare = 0.8
	// culpritShare is the least share of the time for which a command is blamed.
	culpritShare = 0.1
)

// newMeter returns the value of r.meter. Package typed records its commands by name, in r.stateUses. And the adapter for
// programs of hashicorp/raft is exempt from the throttle, because that library has none.
func (r *Replica) newMeter() *calltime.Meter {
	if r.opts.Typed != nil || isHashicorpAdapter(r.opts.StateMachine) {
		return nil
	}
	r.meterRoom = calltime.Meter{
		Now:       r.now,
		Throttled: func() bool { return r.submitWindow.isFull() || r.throttle.hasWaiting() },
		QueryWait: r.gauge.QueryWait,
	}
	return &r.meterRoom
}

// isHashicorpAdapter recognizes the adapter by its package. A marker method would not do, because the adapter is a module
// of its own, and a program may upgrade only the library.
func isHashicorpAdapter(m fsm.StateMachine) bool {
	t := reflect.TypeOf(m)
	if t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t != nil && t.PkgPath() == "github.com/jraft-go/jraft/contrib/hashicorp"
}

func (r *Replica) measuresCommands() bool { return r.meter != nil || r.opts.Typed != nil }

// busyTime reads a clock that runs only while the state machine works on slow commands.
func (r *Replica) busyTime(now time.Duration) time.Duration {
	if r.meter != nil {
		return r.meter.Busy(now)
	}
	return r.stateUses.Busy()
}

// steadilyBusyTime is like [Replica.busyTime], but leaves out stalls.
func (r *Replica) steadilyBusyTime() time.Duration {
	if r.meter != nil {
		return r.meter.SteadilyBusy(r.now())
	}
	return r.stateUses.SteadilyBusy()
}

// window returns the running time for which this member may have slow commands under way.
func (r *Replica) window() time.Duration { return max(minWindowTime, r.ElectionTimeout()/2) }

// needsTicket reports whether a pending command of Apply must pass the throttle, and under which name.
func (r *Replica) needsTicket(ctx context.Context, cmd []byte, now time.Duration) (name string, needed bool) {
	if r.meter != nil {
		// One estimate covers all pending commands. If they fit into the narrowest window, a ticket would only cost time.
		cost := r.meter.Cost(now)
		if cost == 0 || float64(cost)*float64(r.pendingCommands.Load()) <= narrowShare*float64(r.window()) {
			return "", false
		}
		_, limited := ctx.Deadline()
		return "", limited
	}
	if !r.stateUses.HasCosts(now) {
		return "", false
	}
	name = r.opts.Typed.CommandName(cmd)
	return name, r.stateUses.Cost(name, r.now()) > 0
}

// commandCost implements core.Options.CommandCost.
func (r *Replica) commandCost(c message.Command) time.Duration {
	if c.Kind == raft.EntrySession {
		// The leader has checked that the entry can be decoded.
		session, _ := message.DecodeSession(c.Data)
		c.Data = session.Command
	}
	return r.stateUses.Cost(r.opts.Typed.CommandName(c.Data), r.now())
}

func (r *Replica) allowanceFor(k *ticket) allowance {
	now := r.now()
	a := allowance{now: now, busy: r.busyTime(now), window: r.window()}
	var e calltime.Estimate
	if r.meter != nil {
		e, a.minCalls = r.meter.Estimate(now), r.meter.MinCalls()
	} else {
		e = r.stateUses.Estimate(k.command, now)
	}
	a.cost, a.latestCost = e.Mean, e.Latest
	if k.tried {
		a.cost, a.latestCost = 2*e.Mean, 2*e.Latest
		// A leader whose trial hangs is replaced only if it sees that another command waits.
		if r.leader.load().ID == r.opts.ID {
			a.minCalls = 2
		}
	}
	return a
}

// admitInTurn is like [Replica.admit], but also waits until a slow command may pass the throttle. The ticket is nil for
// a quick command. Pass it to returnTicket when the command has run or failed, even if its caller leaves earlier.
func (r *Replica) admitInTurn(ctx context.Context, cmd []byte, o *CommandOptions, timed *calltime.Call) (*ticket, error) {
	if err := r.admit(o.bytes(cmd)); err != nil || o.restore || r.opts.Off.Throttle {
		return nil, err
	}
	name, needed := r.needsTicket(ctx, cmd, timed.Begun)
	if !needed {
		return nil, nil
	}
	k := &ticket{command: name, tried: timed.Tried, granted: make(chan struct{})}
	k.backlog = time.Duration(backlogWindows * float64(r.window()))
	if r.meter != nil {
		_, reserve, _ := r.timeToPropose(ctx, timed)
		k.backlog = max(k.backlog, reserve)
	}
	r.throttle.request(k, r.allowanceFor(k), o.waitedBefore)
	select {
	case <-k.granted:
		return k, nil
	default:
	}
	timed.Retry(calltime.Busy)
	if err := r.awaitTicket(ctx, k, timed); err != nil {
		r.returnTicket(k)
		r.release(o.pendingBytes(cmd))
		return nil, err
	}
	timed.Propose(r.now(), timed.Tried)
	return k, nil
}

// awaitTicket waits until a ticket is granted, or returns the error with which its call is refused.
//
// Only a state machine that was steadily busy justifies a refusal while the call still has its reserve. Otherwise the call has
// waited for a stall, which may end at any moment, and so waits for most of the reserve too.
func (r *Replica) awaitTicket(ctx context.Context, k *ticket, timed *calltime.Call) error {
	var tooLate <-chan time.Time
	left, reserve, limited := r.timeToPropose(ctx, timed)
	if limited {
		tooLate = time.After(left)
	}
	for busy, usesReserve := r.steadilyBusyTime(), false; ; usesReserve = true {
		select {
		case <-k.granted:
			return nil
		case <-r.life.Done():
			return context.Cause(r.life)
		case <-ctx.Done():
			return r.refuseForOverload(ctx)
		case <-tooLate:
		}
		if usesReserve || r.steadilyBusyTime()-busy >= time.Duration(steadyShare*float64(left)) {
			return r.refuseForOverload(ctx)
		}
		tooLate = time.After(time.Duration((1 - lastReserveShare) * float64(reserve)))
	}
}

// returnTicket returns the ticket of a command that was not applied. The ticket may be nil.
func (r *Replica) returnTicket(k *ticket) {
	if k != nil {
		r.throttle.finish(k, r.allowanceFor(k))
	}
}

// returnUsedTicket returns the ticket of a command that has just been applied. The ticket may be nil.
func (r *Replica) returnUsedTicket(k *ticket) {
	if k == nil {
		return
	}
	a := r.allowanceFor(k)
	a.capacity = int(r.passageSince(k.entered, k.tried).capacity(k.backlog))
	r.throttle.finish(k, a)
}

// timeToPropose returns for how much longer a call may wait for an overloaded group, if the call has a deadline, and the reserve
// that it has then. A command that is proposed later would probably end with an unknown outcome, whereas a refusal is safe to retry.
func (r *Replica) timeToPropose(ctx context.Context, timed *calltime.Call) (left, reserve time.Duration, limited bool) {
	deadline, limited := ctx.Deadline()
	if !limited {
		return 0, 0, false
	}
	// The leader tries or refuses a command after little more than an election timeout.
	reserve = min(r.ElectionTimeout()*3/2, deadline.Sub(r.epoch.Add(timed.Begun))/4)
	return time.Until(deadline) - reserve, reserve, true
}

// refuseForOverload returns the error for a command that can wait no longer, and records the refusal for the verdict.
func (r *Replica) refuseForOverload(ctx context.Context) error {
	now, err := r.now(), message.ErrOverloaded
	r.refusesUntil.Store(int64(now + refusalMemory))
	if load := r.stateUses.Load(now); load.Share >= culpritShare {
		err = fmt.Errorf("%w by the command %q", err, load.Command)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", err, ctx.Err())
	}
	return err
}

// overload describes the overload that this member sees, or returns nil.
func (r *Replica) overload(leads bool) *health.Overload {
	now := r.now()
	load, refuses := r.stateUses.Load(now), int64(now) < r.refusesUntil.Load()
	if !refuses && (!leads || load.Total < overloadedShare) {
		return nil
	}
	o := &health.Overload{Refuses: refuses}
	if load.Share >= culpritShare {
		o.Command, o.Share, o.Cost = load.Command, load.Share, load.Cost
	}
	return o
}

package history

import (
	"context"
	"errors"
	"slices"
	"time"
)

// command is a [Command] in progress.
type command struct {
	Command
	began time.Time
	// alone is true if nothing else can have changed the groups while this command ran: neither another command nor the
	// cluster's automatic repairs.
	alone bool
	// group is the group that the command names, or nil.
	group *group
	// reopens lists the machines on which this command may place replicas, even if an operator has emptied them.
	reopens []*machine

	// call is this command's entry in the history of client calls. It is set only for commands on a named group of a
	// self-managing cluster.
	call *call
	// ends lists all groups that have ever had the name that this command deletes or replaces.
	ends []*group
}

var errInterrupted = errors.New("the operator has interrupted the command")

func (r *run) drain(d dice) bool {
	m := pick(d, filter(r.machines, func(m *machine) bool {
		return slices.ContainsFunc(r.live(), func(g *group) bool { return g.lists(m.ID) }) ||
			(d.oneIn(3) && m.up && !r.Unattended)
	}))
	if m == nil || (r.Unattended && (len(r.groups[0].conf.Members()) <= 3 || !r.awaitSafeToLose(m))) {
		return false
	}
	c := Command{Verb: Drain, From: m.ID}
	if d.oneIn(5) && !r.Unattended {
		c.Verb = Retire
	}
	return r.startCommand(c, d)
}

func (r *run) drainTwo(d dice) bool {
	first := r.drain(d)
	r.pause(d.upTo(500 * time.Millisecond))
	return r.drain(d) && first
}

// commandInOutage halts some machines, and runs an operator's command while they are down.
func (r *run) commandInOutage(d dice) bool {
	for _, m := range filter(r.machines, func(m *machine) bool { return d.oneIn(2) && m.up }) {
		r.halt(m, false)
	}
	r.pause(d.upTo(5 * time.Second))
	given := pick(d, []func(dice) bool{r.drain, r.drain, r.deleteGroup, r.rebalance})(d)
	r.pause(d.upTo(5 * time.Second))
	r.bringBack(d)
	return given
}

// rebalance starts to spread the replicas over the running machines. Sometimes it includes machines that an operator
// has emptied.
func (r *run) rebalance(d dice) bool {
	all := d.oneIn(3)
	named := filter(r.machines, func(m *machine) bool { return m.up && (all || !m.drained) })
	return len(named) > 0 && r.startCommand(Command{Verb: Rebalance, Named: ids(named)}, d)
}

func (r *run) moveReplica(d dice) bool {
	g := pick(d, r.live())
	if g == nil {
		return false
	}
	to := pick(d, filter(r.machines,
		func(m *machine) bool { return !m.gone && !g.conf.IsVoter(m.ID) }))
	return to != nil &&
		r.startCommand(Command{Verb: Move, Group: g.name, From: pick(d, g.conf.Voters).ID, To: to.ID}, d)
}

// deleteGroup retries an unfinished deletion, or else starts a new deletion.
func (r *run) deleteGroup(d dice) bool {
	g := pick(d, r.dying())
	if g == nil && len(r.live()) > 1 {
		g = pick(d, r.live())
	}
	if g == nil {
		return false
	}
	c := Command{Verb: Delete, Group: g.name}
	if at := r.machine(pick(d, g.conf.Voters).ID); d.oneIn(2) && r.member(at, g) != nil {
		c.Verb, c.From = DeleteByAPI, at.ID
	}
	return r.startCommand(c, d)
}

// startCommand runs a command in the background, with random faults, delays and interruptions.
func (r *run) startCommand(c Command, d dice) bool {
	c.Flaky, c.Seed = d.oneIn(3) && !r.Directed, d.Uint64()
	if d.oneIn(4) && !r.Directed {
		c.Hesitation = d.upTo(8 * time.Second)
	}
	// By default, give the command all machines. Like a real operator, omit a destroyed machine only once its replicas
	// have been moved.
	if c.Named == nil {
		c.Named = ids(filter(r.machines, func(m *machine) bool { return !m.gone || !m.drained }))
	}
	var interruption time.Duration
	if d.oneIn(4) {
		interruption = time.Millisecond + c.Hesitation + d.upTo(2*time.Second)
	}
	running := r.begin(c)
	r.spawn(func() { _ = r.execute(running, interruption) }) // execute checks the result
	return true
}

// begin registers a command that is about to run, and marks the machines and groups that it may change, so that the
// checkers expect those changes. If c.Named is nil, the command contacts all existing machines.
func (r *run) begin(c Command) *command {
	if c.Named == nil {
		c.Named = ids(filter(r.machines, (*machine).exists))
	}
	r.logf("%v", c)
	own := &command{Command: c, began: time.Now()}
	own.alone = !r.Directed && len(r.commands) == 0 && !own.began.Before(r.busyUntil)
	for _, other := range r.commands {
		other.alone = false
	}
	r.commands = append(r.commands, own)
	if r.Directed && c.Group != "" {
		r.beginByName(own)
		return own
	}
	for _, g := range r.groups {
		if g.alias == c.Group {
			// Don't stop at the first match: group names are reused, and the newest group comes last.
			own.group = g
		}
	}
	switch c.Verb {
	case Drain, Retire:
		m := r.machine(c.From)
		m.closed, m.retired = true, m.retired || c.Verb == Retire
	case Delete, DeleteByAPI:
		own.group.doomed = true
		r.trackUpgrades(nil, nil)
	case Rebalance, Move:
		own.reopens = filter(r.machines, func(m *machine) bool {
			return m.ID == c.To || (c.Verb == Rebalance && slices.Contains(c.Named, m.ID))
		})
	}
	for _, m := range own.reopens {
		m.drained = m.drained && m.retiredForSure
	}
	return own
}

// execute runs a command and checks its result. If interruption is not 0, it cancels the command after that time.
func (r *run) execute(c *command, interruption time.Duration) (err error) {
	limit, cause := commandLimit, errEndless
	if interruption > 0 {
		limit, cause = interruption, errInterrupted
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), limit, cause)
	defer cancel()
	r.unlocked(func() { err = r.system.Do(ctx, c.Command) })
	if ctx.Err() == nil && r.shouldDiscardEvents(c, err) {
		r.logf("  refused: %v: %v", c.Command, err)
		r.Counts["deletions that discard events"]++
		c.DiscardEvents = true
		r.unlocked(func() { err = r.system.Do(ctx, c.Command) })
	}
	if err == nil {
		r.logf("  done: %v", c.Command)
		r.Counts["done: "+string(c.Verb)]++
		r.checkDone(c)
	} else {
		r.logf("  failed: %v: %v", c.Command, err)
		r.checkFailure(c, err, context.Cause(ctx))
	}
	if c.call != nil {
		r.endByName(c, err)
	}
	r.commands = slices.DeleteFunc(r.commands, func(other *command) bool { return other == c })
	last := time.Now()
	if c.Flaky {
		last = last.Add(MaxDelay)
	}
	r.busyUntil = later(r.busyUntil, last)
	for _, m := range c.reopens {
		m.reopenedUntil = later(m.reopenedUntil, last)
	}
	return err
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

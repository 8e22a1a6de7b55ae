package history

import (
	"context"
	"errors"
	"slices"
	"time"
)

// command is a [Command] that runs.
type command struct {
	Command
	began   time.Time
	alone   bool       // no other command has had an effect meanwhile, nor a directory
	group   *group     // nil: it names none
	reopens []*machine // it may end their drains

	// These are for a name of a [Directed] system.
	call *call
	ends []*group // that have had the name
}

var errInterrupted = errors.New("the operator has interrupted the command")

func (r *run) drain(d dice) bool {
	m := pick(d, filter(r.machines, func(m *machine) bool {
		return slices.ContainsFunc(r.live(), func(g *group) bool { return g.lists(m.ID) }) ||
			d.oneIn(3) && m.up && !r.Unattended
	}))
	if m == nil || r.Unattended && (len(r.groups[0].conf.Members()) <= 3 || !r.mayHarm(m)) {
		return false
	}
	c := Command{Verb: Drain, From: m.ID}
	if d.oneIn(5) && !r.Unattended {
		c.Verb = Retire
	}
	return r.give(c, d)
}

func (r *run) drainTwo(d dice) bool {
	first := r.drain(d)
	r.pause(d.upTo(500 * time.Millisecond))
	return r.drain(d) && first
}

// commandInOutage has the operator work with what a part of the machines know.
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

// rebalance names the machines that run, with or without the drained ones.
func (r *run) rebalance(d dice) bool {
	all := d.oneIn(3)
	named := filter(r.machines, func(m *machine) bool { return m.up && (all || !m.drained) })
	return len(named) > 0 && r.give(Command{Verb: Rebalance, Named: ids(named)}, d)
}

func (r *run) moveReplica(d dice) bool {
	g := pick(d, r.live())
	if g == nil {
		return false
	}
	to := pick(d, filter(r.machines,
		func(m *machine) bool { return !m.gone && !g.conf.IsVoter(m.ID) }))
	return to != nil &&
		r.give(Command{Verb: Move, Group: g.name, From: pick(d, g.conf.Voters).ID, To: to.ID}, d)
}

// deleteGroup repeats a deletion that is not done, or else begins one.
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
	return r.give(c, d)
}

// give starts a command, and lets the history go on beside it.
func (r *run) give(c Command, d dice) bool {
	c.Flaky, c.Seed = d.oneIn(3) && !r.Directed, d.Uint64()
	if d.oneIn(4) && !r.Directed {
		c.Hesitation = d.upTo(8 * time.Second)
	}
	if c.Named == nil { // an operator keeps the address of a lost machine until it is drained
		c.Named = ids(filter(r.machines, func(m *machine) bool { return !m.gone || !m.drained }))
	}
	var interruption time.Duration
	if d.oneIn(4) {
		interruption = time.Millisecond + c.Hesitation + d.upTo(2*time.Second)
	}
	running := r.begin(c)
	r.spawn(func() { _ = r.execute(running, interruption) }) // it is checked there
	return true
}

// begin notes what a command may bring about from now on. Unless it names machines, it names all
// that exist.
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
			own.group = g // the latest life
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
			return m.ID == c.To || c.Verb == Rebalance && slices.Contains(c.Named, m.ID)
		})
	}
	for _, m := range own.reopens {
		m.drained = m.drained && m.retiredForSure
	}
	return own
}

// execute runs a command to its end, or interrupts it after some time, and checks the result.
func (r *run) execute(c *command, interruption time.Duration) (err error) {
	limit, cause := commandLimit, errEndless
	if interruption > 0 {
		limit, cause = interruption, errInterrupted
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), limit, cause)
	defer cancel()
	r.unlocked(func() { err = r.system.Do(ctx, c.Command) })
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

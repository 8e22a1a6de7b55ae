package history

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// The test operations in this file create, delete and restore groups by name, in a self-managing cluster ([Directed]).
// They may overlap with each other, and with any injected fault.

// someName usually returns the name of the group that the faults target, and sometimes a random name.
func (r *run) someName(d dice) raft.GroupID {
	if g, _ := r.pickTarget(d); g != nil && !d.oneIn(4) {
		return g.alias
	}
	return pick(d, names)
}

func (r *run) startCommandAnywhere(c Command, d dice) bool {
	via := r.anywhere(d)
	if via != nil {
		c.From = via.ID
	}
	return via != nil && r.startCommand(c, d)
}

// retryCommand runs a command through random machines, up to tries times, and reports whether it succeeded.
func (r *run) retryCommand(c Command, tries int, d dice) bool {
	for ; tries > 0 && r.anywhere(d) != nil; tries-- {
		c.From = r.anywhere(d).ID
		if r.execute(r.begin(c), 0) == nil {
			return true
		}
		r.pause(time.Second)
	}
	return false
}

func (r *run) createByName(d dice) bool {
	c := Command{Verb: Create, Group: pick(d, names)}
	return r.startCommandAnywhere(c, d) && (!d.oneIn(3) || r.startCommandAnywhere(c, d))
}

func (r *run) deleteByName(d dice) bool {
	return len(r.live()) > 1 && r.deleteWhileReceiverIsDown(r.someName(d), d)
}

func (r *run) createAndDelete(d dice) (given bool) {
	name := r.someName(d)
	for range 2 + d.IntN(3) {
		given = r.startCommandAnywhere(Command{Verb: pick(d, []Verb{Create, Delete}), Group: name}, d)
		r.pause(d.upTo(300 * time.Millisecond))
	}
	return given
}

// reuseName deletes a group, and creates a new group with the same name.
func (r *run) reuseName(d dice) bool { return r.reuse(r.someName(d), d) }

func (r *run) reuse(name raft.GroupID, d dice) bool {
	return r.retryCommand(Command{Verb: Delete, Group: name}, 2, d) &&
		r.retryCommand(Command{Verb: Create, Group: name}, 2, d)
}

func (r *run) backUp(name raft.GroupID, d dice) bool {
	via := r.anywhere(d)
	if via == nil {
		return false
	}
	c := r.open(backup, name, via.ID)
	ctx, cancel := context.WithTimeout(context.Background(), verdictDelay)
	defer cancel()
	var archive []byte
	var err error
	r.unlocked(func() { archive, err = r.directed.Backup(ctx, via.ID, c.name) })
	r.close(c, err)
	r.logf("%v", c)
	if err == nil {
		c.archive, r.backups = archive, append(r.backups, c)
	}
	return err == nil
}

// restoreBackup restores a random backup in one of three ways: over the existing group, after deleting the group, or
// under a random name.
func (r *run) restoreBackup(d dice) bool {
	if len(r.backups) == 0 || d.oneIn(2) {
		r.backUp(r.someName(d), d)
		r.pause(d.upTo(3 * time.Second))
	}
	source := pick(d, r.backups)
	if source == nil {
		return false
	}
	c := Command{Verb: Restore, Group: source.name, Backup: source.archive, source: source}
	switch d.IntN(4) {
	case 0:
		c.Group = pick(d, names)
	case 1:
		r.retryCommand(Command{Verb: Delete, Group: c.Group}, 1, d)
	}
	given := r.startCommandAnywhere(c, d)
	for range 4 {
		r.pause(d.upTo(200 * time.Millisecond))
		if m := r.anywhere(d); m != nil {
			r.askAll(read, []*machine{m}, c.Group)
		}
	}
	if g, _ := r.pickTarget(d); g != nil && d.oneIn(3) {
		r.strike(g, d)
	} else if d.oneIn(2) {
		r.holdCopy(d)
	}
	return given
}

var kinds = map[Verb]kind{Create: creation, Delete: deletion, Restore: restoring}

// beginByName records the start of a command that creates, deletes or restores a named group. Once a deletion or a
// restore starts, the checks allow the old group to disappear.
func (r *run) beginByName(c *command) {
	c.call = r.open(kinds[c.Verb], c.Group, c.From)
	c.call.source, c.call.hold = c.source, c.Hold
	r.commandsToRetry = slices.DeleteFunc(r.commandsToRetry,
		func(other Command) bool { return other.Verb == c.Verb && other.Group == c.Group })
	if c.Verb != Create {
		c.ends = filter(r.groups, func(g *group) bool { return g.alias == c.Group })
	}
	for _, g := range c.ends {
		g.doomed = true
	}
}

// endByName records the end of a command that creates, deletes or restores a named group. If the command has failed, it
// schedules a retry. Otherwise it immediately writes to the group through every machine, to check that all of them see
// the command's effect.
func (r *run) endByName(c *command, err error) {
	for _, g := range c.ends {
		g.missed = g.missed || (!g.deleted && r.mostAreRetired(g))
	}
	r.close(c.call, err)
	if err != nil {
		r.commandsToRetry = append(r.commandsToRetry, Command{Verb: c.Verb, Group: c.Group, Backup: c.Backup, source: c.source})
		return
	}
	if c.Verb == Delete && !c.DiscardEvents {
		r.checkDeletionDelivered(c.call)
	}
	for _, g := range c.ends {
		g.deleted = g.deleted || c.Verb == Delete
	}
	r.askAll(write, filter(r.machines, (*machine).runs), c.Group)
}

// shouldDiscardEvents reports whether the operator answers the error of a deletion by giving up the group's events. The
// operator does so only for a group that is held, broken or without a majority. Any other deletion is retried as it is,
// so a cluster that keeps refusing to delete a sound group fails the liveness check.
func (r *run) shouldDiscardEvents(c *command, err error) bool {
	if c.Verb != Delete || !errors.Is(err, typed.ErrUndelivered) {
		return false
	}
	return r.mayBeHeld(c.Group) || (r.broken != nil && r.broken.alias == c.Group) ||
		!r.reachesMajority(r.machine(c.From), c.Group)
}

// mayBeHeld reports whether the named group is held, or whether a restore with a hold has failed since the name's last
// successful deletion or restore. Such a restore may still have taken effect.
func (r *run) mayBeHeld(name raft.GroupID) bool {
	held := false
	for _, c := range r.judge.records[name] {
		if c.succeeded() && (c.kind == deletion || c.kind == restoring) {
			held = false
		} else if c.hold {
			held = true
		}
	}
	return held || r.effects.held == name
}

// reachesMajority reports whether a machine has links to a majority of working voters of a group with the given name.
func (r *run) reachesMajority(from *machine, name raft.GroupID) bool {
	r.observe()
	isDead := func(l transport.Link) bool { return l.Cut || l.Drop == 1 }
	beyondCut := filter(r.machines, func(m *machine) bool { return slices.ContainsFunc(r.between(from, m), isDead) })
	return slices.ContainsFunc(r.groups,
		func(g *group) bool { return g.alias == name && !g.deleted && r.keepsMajority(g, true, beyondCut) })
}

// mostAreRetired reports whether most of g's voters are unreachable, and were declared permanently gone.
func (r *run) mostAreRetired(g *group) bool {
	away := func(p raft.Peer) bool {
		m := r.machine(p.ID)
		return m.retired && (m.troubled || time.Since(m.changed) < verdictDelay)
	}
	return slices.ContainsFunc(r.possibleConfigs(g),
		func(c raft.Configuration) bool { return 2*len(filter(c.Voters, away)) > len(c.Voters) })
}

// retryFailedCommands restarts the create, delete and restore commands that have failed, as the documentation tells
// operators to do.
func (r *run) retryFailedCommands(d dice) {
	for _, c := range slices.Clone(r.commandsToRetry) {
		r.startCommandAnywhere(c, d)
	}
}

// tendSoundTenant checks that one broken group does not prevent backing up, deleting and recreating a healthy one.
func (r *run) tendSoundTenant(d dice) bool {
	g := pick(d, filter(r.live(), func(g *group) bool { return g != r.broken }))
	if g == nil {
		return false
	}
	if !r.await(verdictDelay, func() bool { return r.backUp(g.alias, d) }) || !r.reuse(g.alias, d) {
		r.failf(everythingEnds, "%s can't be backed up, deleted or created while %s is broken", g.alias,
			r.broken.alias)
		r.describe()
	}
	return true
}

// breakTenant sends a group a command that makes every replica panic or hang. It checks that the rest of the cluster
// can still be operated. Then it either deletes the group, or installs a fixed version of the application.
func (r *run) breakTenant(d dice) bool {
	if !r.settle() {
		return false
	}
	g, m := r.pickTarget(d)
	if g == nil {
		return false
	}
	r.broken, r.poison, r.hangs = g, len(r.judge.writes)+1, d.oneIn(2)
	r.logf("a command breaks %s, and hangs: %t", g.name, r.hangs)
	r.ask(write, g.alias, m)
	r.pause(d.pause())
	pick(d, []func(dice) bool{r.upgradeByProbe, r.restartMachine, r.tendSoundTenant, r.addMachine})(d)
	r.checkServed(filter(r.machines, (*machine).serves))
	r.awaitProbes()
	if d.oneIn(2) {
		end := Command{Verb: Delete, Group: g.alias}
		done := r.retryCommand(end, 2, d)
		silent := func(m *machine) bool { return m.gone && !m.retiredForSure }
		if r.Excuse(checkers.ManySilent, !done && slices.ContainsFunc(r.machines, silent)) {
			r.retireGone()
		}
		if !done && !r.retryCommand(end, 2, d) {
			r.failf(everythingEnds, "the broken group %s can't be deleted", g.name)
		}
		r.broken = nil
		return true
	}
	r.logf("the program is corrected")
	r.broken, r.poison = nil, 0
	for _, m := range filter(r.machines, (*machine).runs) {
		r.halt(m, true)
		r.boot(m)
	}
	return true
}

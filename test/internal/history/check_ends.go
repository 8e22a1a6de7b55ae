package history

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// everythingEnds names the liveness check. Every operator command must return, and any error must name a machine or a
// group. If automatic repair is stuck, it must report why. After the faults end, and given enough machines, every group
// must become healthy, by itself or through the documented repair commands.
const everythingEnds = "everything ends"

const (
	// commandLimit is the total timeout of an operator command. It leaves time to wait for every machine in turn.
	commandLimit = 5 * time.Minute
	// mendingLimit is how long the system may take to repair itself. It leaves time to declare several machines dead,
	// one after another.
	mendingLimit = 3 * time.Minute
	maxRounds    = 6
)

var (
	errEndless = fmt.Errorf("the command has run for %v", commandLimit)
	someName   = regexp.MustCompile(`\b[mg]\d+\b`)
)

// checkFailure checks that a failed command did not time out, and that its error names a machine or a group. The last
// argument is the command's context.Cause.
func (r *run) checkFailure(c *command, err, cause error) {
	switch {
	case errors.Is(cause, errEndless):
		r.failf(everythingEnds, "%v has not ended within %v", c.Command, commandLimit)
	case cause == nil && !someName.MatchString(err.Error()):
		r.failf(everythingEnds, "%v has failed without naming a machine or a group: %v", c.Command, err)
	}
}

func (r *run) checkFounded(g *group, err error) {
	voting := func() bool { return len(g.conf.Incarnations) >= 3 && r.leader(g) != nil }
	if err != nil || !r.await(3*verdictDelay, voting) {
		r.failf(everythingEnds, "the founding of %s has not ended: %v, %v", g.name, g.conf, err)
		g.doomed = true
	}
}

func (r *run) checkObstacleIsNamed() {
	if !r.Unattended || time.Since(r.disturbed) < verdictDelay {
		return
	}
	g, running := r.groups[0], filter(r.machines, (*machine).runs)
	speaks := func(m *machine) bool { return r.system.Obstacle(m.ID) != "" }
	for _, m := range running {
		if !r.await(verdictDelay, func() bool { return g.lists(m.ID) || speaks(m) }) {
			r.failf(everythingEnds, "%s is outside the group, and does not say why", m.ID)
		}
	}
	explained := func() bool {
		r.observe()
		return r.flaw(g) == "" || slices.ContainsFunc(running, speaks)
	}
	if len(running) > 0 && !r.await(verdictDelay, explained) {
		r.failf(everythingEnds, "%s, and no machine says what it waits for", r.flaw(g))
	}
}

// flaw describes what is wrong with a group, given the machines that could serve it. It returns "" if nothing is.
func (r *run) flaw(g *group) string {
	c, n, serving := &g.conf, r.leader(g), filter(r.machines, (*machine).serves)
	switch {
	case n == nil:
		return fmt.Sprintf("%s has no leader", g.name)
	case len(c.Voters) != r.Voters || c.Joint() || (len(c.Learners) > 0 && !r.Unattended):
		return fmt.Sprintf("%s has %v", g.name, c)
	}
	used, available := map[string]bool{}, map[string]bool{}
	for _, p := range c.Members() {
		m := r.machine(p.ID)
		if !m.up || p.Addr != m.Addr {
			return fmt.Sprintf("%s lists %s at %s, where it does not run", g.name, p.ID, p.Addr)
		}
		if c.IsVoter(p.ID) && !r.hasVote(g, c, p) {
			return fmt.Sprintf("the voter %s of %s has failed, or lacks its data", p.ID, g.name)
		}
		if c.IsVoter(p.ID) {
			used[m.Zone] = true
		}
	}
	for _, m := range serving {
		available[m.Zone] = true
		if holds := r.system.Holds(m.ID, g.name); g.lists(m.ID) != (holds || r.Unattended) {
			return fmt.Sprintf("%s has %v, and %s has data: %t", g.name, c, m.ID, holds)
		}
	}
	if len(used) < min(len(available), r.Voters) && !r.settling {
		return fmt.Sprintf("%s has voters in %d of %d zones", g.name, len(used), len(available))
	}
	// The checks above have found nothing wrong, so the group must also report itself as healthy.
	if !n.Health().OK() {
		return fmt.Sprintf("%s is not healthy: %+v", g.name, n.Health())
	}
	return ""
}

// endFaults restarts and reconnects all machines, makes room on their disks, and waits for running commands. It removes
// machines whose replicas were moved away, and adds new ones as needed.
func (r *run) endFaults() {
	r.noteUndecided()
	r.logf("the faults end")
	r.restore(filter(r.machines, (*machine).exists))
	r.healLinks()
	for _, m := range r.machines {
		r.makeRoom(m)
	}
	if r.Directed {
		r.resume()
	}
	r.await(commandLimit, func() bool { return len(r.commands) == 0 })
	for _, m := range filter(r.machines, func(m *machine) bool { return m.drained && !m.gone }) {
		r.decommission(m, true)
	}
	if !r.settling {
		r.upgradeRest()
	}
	r.addMissingMachines()
}

// upgradeRest installs the new version on all remaining machines, if a rolling upgrade has begun.
func (r *run) upgradeRest() {
	for _, m := range filter(r.machines, (*machine).exists) {
		if r.upgrading() && m.Version == oldVersion {
			r.install(m, newVersion)
		}
	}
}

// checkEverythingEnds stops injecting faults, and checks that all groups become healthy, either automatically or
// through the documented repair commands.
func (r *run) checkEverythingEnds() {
	r.endFaults()
	limit := mendingLimit
	if r.Unattended {
		r.finishRemovals()
	} else if r.Directed {
		r.awaitMending(pick(r.choices, []time.Duration{0, 0, quietTime}))
		limit = verdictDelay
		if len(r.Failures) > 0 {
			return
		}
	} else {
		limit = verdictDelay
		if !r.followRunbook() && !r.hasFailed(everythingEnds) {
			r.failf(everythingEnds, "commands still fail after %d rounds without faults", maxRounds)
		}
	}
	if !r.await(limit, func() bool { return r.remains() == "" }) {
		r.failf(everythingEnds, "without faults, %s", r.remains())
		r.describe()
	}
	for _, m := range filter(r.machines, (*machine).runs) {
		r.checkMembersRun(m)
	}
}

// addMissingMachines adds machines until there are enough for all voters. With several groups, it also gives every zone
// a usable machine, because replicas that leave a machine must stay in its zone.
func (r *run) addMissingMachines() {
	d := newDice(0, 0)
	for _, zone := range zones {
		inZone := func(m *machine) bool { return m.Zone == zone && m.serves() }
		if !r.Unattended && !slices.ContainsFunc(r.machines, inZone) {
			r.add(zone, d)
		}
	}
	for len(filter(r.machines, (*machine).serves)) < r.Voters {
		r.add(pick(d, zones), d)
	}
}

// finishRemovals shuts down each machine that the operator has tried to remove, as soon as the group keeps its
// majority without that machine.
func (r *run) finishRemovals() {
	for _, m := range filter(r.machines, func(m *machine) bool { return m.closed && !m.gone }) {
		if r.await(mendingLimit, func() bool { return r.awaitSafeToLose(m) }) {
			r.decommission(m, true)
		}
	}
}

// followRunbook repeats the documented repair commands until all succeed twice in a row, and reports whether the last
// round succeeded. Two rounds are needed because the first Rebalance command may only repair replicas and addresses,
// without balancing.
func (r *run) followRunbook() bool {
	clean := 0
	for round := 0; round < maxRounds && clean < 2 && !r.hasFailed(everythingEnds); round++ {
		r.pause(max(time.Until(r.disturbed.Add(verdictDelay)), 3*time.Second))
		var list []Command
		for _, g := range r.dying() {
			list = append(list, Command{Verb: Delete, Group: g.name})
		}
		for _, m := range r.machines {
			if (m.gone || m.retired) &&
				slices.ContainsFunc(r.live(), func(g *group) bool { return g.lists(m.ID) }) {
				list = append(list, Command{Verb: Retire, From: m.ID})
			}
		}
		clean++
		for _, c := range append(list, Command{Verb: Rebalance}) {
			if r.execute(r.begin(c), 0) != nil {
				clean = 0
			}
		}
	}
	return clean > 0
}

// remains describes the first problem that is still unrepaired at the end of a test run, or returns "" if there is
// none.
func (r *run) remains() string {
	r.observe()
	for _, g := range r.live() {
		if flaw := r.flaw(g); flaw != "" {
			return flaw
		}
		if r.upgrading() && !r.settling && g.conf.Version != newVersion {
			return fmt.Sprintf("%s keeps version %d", g.name, g.conf.Version)
		}
	}
	if r.Directed {
		return r.directoryFlaw()
	}
	for _, g := range filter(r.groups, func(g *group) bool { return g.doomed }) {
		reused := slices.ContainsFunc(r.live(), func(other *group) bool { return other.name == g.name })
		for _, m := range r.machines {
			if r.member(m, g) != nil || (!reused && r.system.Holds(m.ID, g.name)) {
				return fmt.Sprintf("%s keeps a replica of the deleted group %s", m.ID, g.name)
			}
		}
	}
	return ""
}

// describe logs the status of every running machine and of its members, to explain a failure.
func (r *run) describe() {
	var names []raft.GroupID
	for _, g := range r.groups {
		names = append(names, g.name)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, m := range filter(r.machines, (*machine).runs) {
		for _, name := range names {
			if n := r.system.Member(m.ID, name); n != nil {
				r.logf("    %v; %v; %v", n.Status(), n.Status().Configuration, n.Health().Problems)
			}
		}
		if r.Directed {
			if n := r.directed.Directory(m.ID); n != nil {
				r.logf("    %v; %v", n.Status(), n.Status().Configuration)
			}
		}
		var why string
		r.unlocked(func() { why = r.system.Obstacle(m.ID) })
		if why != "" {
			r.logf("    %s: %s", m.ID, why)
		}
	}
}

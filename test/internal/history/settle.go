package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// quietTime is how long no replica must have moved before the test considers rebalancing finished. It exceeds the
// system's longest pause between two moves.
const quietTime = 2 * DeadAfter

// settle stops injecting faults, and waits for the [Directed] system under test to repair its groups. It reports
// whether all checks have passed so far.
func (r *run) settle() bool {
	r.settling = true
	defer func() { r.settling = false }()
	r.endFaults()
	r.awaitMending(0)
	return len(r.Failures) == 0
}

func (r *run) resume() {
	if r.paused && !r.retryCommand(Command{Verb: Resume}, 5, r.choices) {
		r.failf(everythingEnds, "without faults, repair can't be resumed")
	}
	r.paused = false
}

// awaitMending retries the failed create, delete and restore commands. It waits until all groups are healthy, and no
// replica has moved for the given duration.
//
// The system must recover without an operator. The test removes lost machines by hand only if their loss looks like a
// partition, or blocks a deletion or a restore.
func (r *run) awaitMending(quiet time.Duration) {
	mended := func() bool {
		for _, c := range slices.Clone(r.commandsToRetry) {
			r.retryCommand(c, 1, r.choices)
		}
		r.learnNames()
		return len(r.Failures) > 0 ||
			(len(r.commandsToRetry) == 0 && r.remains() == "" && time.Since(r.moved) >= quiet)
	}
	restores := func(c Command) bool { return c.Verb == Restore }
	if r.Excuse(checkers.UpgradeUnderWay, r.upgrading() && slices.ContainsFunc(r.commandsToRetry, restores)) {
		r.upgradeRest()
	}
	silent := filter(r.machines, func(m *machine) bool { return m.gone && !m.retiredForSure })
	if r.Excuse(checkers.ManySilent, r.likePartition(silent) && !r.await(DeadAfter+verdictDelay, mended)) {
		r.retireGone()
	}
	ends := func(c Command) bool { return c.Verb != Create }
	if r.Excuse(checkers.ManySilent, len(silent) > 0 && slices.ContainsFunc(r.commandsToRetry, ends) &&
		!r.await(DeadAfter+verdictDelay, mended) && slices.ContainsFunc(r.commandsToRetry, ends)) {
		r.retireGone()
	}
	if !r.await(mendingLimit, mended) {
		r.failf(everythingEnds, "without faults, %v are not done, the last change of members was %v "+
			"ago, and %s", r.commandsToRetry, time.Since(r.moved), r.remains())
		r.describe()
	}
	r.await(commandLimit, func() bool { return len(r.commands) == 0 })
}

// likePartition reports whether the unresponsive machines look like a network partition. There must be several, making
// up a whole zone or at least a third of all machines.
func (r *run) likePartition(silent []*machine) bool {
	serving := filter(r.machines, (*machine).serves)
	wholeZone := func(zone string) bool {
		inZone := func(m *machine) bool { return m.Zone == zone }
		return len(filter(silent, inZone)) > 1 && !slices.ContainsFunc(serving, inZone)
	}
	return (len(silent) > 1 && 2*len(silent) >= len(serving)) || slices.ContainsFunc(zones, wholeZone)
}

// learnNames finds out which Raft group each unresolved name refers to, by writing to the name and seeing which group
// applies the write. It skips names that last returned "no such group".
func (r *run) learnNames() {
	for _, name := range names {
		record := r.judge.records[name]
		known := slices.ContainsFunc(r.live(), func(g *group) bool { return g.alias == name })
		if !known && (len(record) == 0 || !record[len(record)-1].noGroup) {
			r.ask(write, name, r.anywhere(r.choices))
		}
	}
}

// directoryFlaw checks the Raft group that maps names to groups, and returns a problem or "". That group must have all
// its voters. Every name must resolve to a known group or to "no such group".
func (r *run) directoryFlaw() string {
	g := r.directory
	works := func(p raft.Peer) bool { return r.hasVote(g, &g.conf, p) }
	if g.conf.Joint() || len(filter(g.conf.Voters, works)) < r.Voters {
		return fmt.Sprintf("the directory has %v", g.conf)
	}
	for _, name := range names {
		answers := filter(r.judge.records[name], func(c *call) bool { return c.noGroup || c.succeeded() })
		if !slices.ContainsFunc(r.live(), func(g *group) bool { return g.alias == name }) &&
			(len(answers) == 0 || !answers[len(answers)-1].noGroup) {
			return fmt.Sprintf("%s takes no write, and is not said to have no group", name)
		}
	}
	return ""
}

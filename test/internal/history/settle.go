package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// quietTime is longer than a [Directed] system pauses between two moves.
const quietTime = 2 * DeadAfter

// settle ends the faults of a [Directed] system, and reports whether its groups have become whole.
func (r *run) settle() bool {
	r.settling = true
	defer func() { r.settling = false }()
	r.endFaults()
	r.awaitMending(0)
	return len(r.Failures) == 0
}

func (r *run) resume() {
	if r.paused && !r.insist(Command{Verb: Resume}, 5, r.choices) {
		r.failf(everythingEnds, "without faults, repair can't be resumed")
	}
	r.paused = false
}

// awaitMending repeats the commands for names that have failed. It waits until all groups are
// whole, and no replica has moved for some time. The system must get there by itself, unless it
// can't tell the machines that are gone from a partition.
func (r *run) awaitMending(quiet time.Duration) {
	mended := func() bool {
		for _, c := range slices.Clone(r.owed) {
			r.insist(c, 1, r.choices)
		}
		r.learnNames()
		return len(r.Failures) > 0 ||
			len(r.owed) == 0 && r.remains() == "" && time.Since(r.moved) >= quiet
	}
	restores := func(c Command) bool { return c.Verb == Restore }
	if r.Excuse(checkers.UpgradeUnderWay, r.upgrading() && slices.ContainsFunc(r.owed, restores)) {
		r.upgradeRest()
	}
	silent := filter(r.machines, func(m *machine) bool { return m.gone && !m.retiredForSure })
	if r.Excuse(checkers.ManySilent, r.likePartition(silent) && !r.await(DeadAfter+lateness, mended)) {
		r.retireGone()
	}
	ends := func(c Command) bool { return c.Verb != Create }
	if r.Excuse(checkers.MissedDeletion, len(silent) > 0 && slices.ContainsFunc(r.owed, ends) &&
		!r.await(DeadAfter+lateness, mended) && slices.ContainsFunc(r.owed, ends)) {
		r.retireGone()
	}
	if !r.await(mendingLimit, mended) {
		r.failf(everythingEnds, "without faults, %v are not done, the last change of members was %v "+
			"ago, and %s", r.owed, time.Since(r.moved), r.remains())
		r.describe()
	}
	r.await(commandLimit, func() bool { return len(r.commands) == 0 })
}

// likePartition reports whether several machines are a third of all, or a whole zone.
func (r *run) likePartition(silent []*machine) bool {
	serving := filter(r.machines, (*machine).serves)
	wholeZone := func(zone string) bool {
		inZone := func(m *machine) bool { return m.Zone == zone }
		return len(filter(silent, inZone)) > 1 && !slices.ContainsFunc(serving, inZone)
	}
	return len(silent) > 1 && 2*len(silent) >= len(serving) || slices.ContainsFunc(zones, wholeZone)
}

// learnNames writes to the names whose groups are not known, unless they were said to have none.
func (r *run) learnNames() {
	for _, name := range names {
		record := r.judge.records[name]
		known := slices.ContainsFunc(r.live(), func(g *group) bool { return g.alias == name })
		if !known && (len(record) == 0 || !record[len(record)-1].noGroup) {
			r.ask(write, name, r.anywhere(r.choices))
		}
	}
}

// directoryFlaw is flaw for the directory, and for names whose groups are not known.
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

package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// repairCrossesACut names the check that a cluster replaces lost voters while one network link is down. Each group must
// have a majority without that link.
const repairCrossesACut = "repair crosses a cut"

// checkRepairCrossesACut checks that lost voters are replaced while one network link is down. It first ends all other
// faults. If no voter is lost, it may destroy a machine.
func (r *run) checkRepairCrossesACut(d dice) {
	r.endFaults()
	silent := func() []*machine {
		return filter(r.machines, func(m *machine) bool { return m.gone && !m.retiredForSure })
	}
	needsOperator := len(r.commandsToRetry) > 0 || r.likePartition(silent())
	if needsOperator && !r.settle() {
		return
	}
	lost := func(m *machine) bool { return m.gone && r.votes(m) }
	repaired := func() bool { r.observe(); return !slices.ContainsFunc(r.machines, lost) }
	if m := pick(d, filter(r.machines, (*machine).serves)); repaired() && d.oneIn(2) &&
		!r.likePartition(append(silent(), m)) && r.awaitSafeToLose(m) {
		r.decommission(m, false)
		r.add(m.Zone, d)
	}
	// Let elections and joins finish, but cut the link before the cluster starts to replace lost machines.
	r.pause(DeadAfter/5 + d.upTo(DeadAfter/3))
	ends := r.cutDispensableLink(d)
	if ends == nil {
		return
	}
	r.Counts["cuts in the liveness phase"]++
	if !repaired() {
		r.Counts["repairs across a cut"]++
	}
	if !r.await(mendingLimit, repaired) {
		r.failf(repairCrossesACut, "with one link cut, the lost machines %v still vote after %v",
			ids(filter(r.machines, lost)), mendingLimit)
		r.describe()
		return
	}
	r.checkServed(filter(r.machines, (*machine).serves))
	r.checkChangesCrossACut(filter(ends, (*machine).serves))
}

// changeCrossesACut names the check that the machines at both ends of a cut link can change the cluster's directory.
const changeCrossesACut = "a change crosses a cut"

// checkChangesCrossACut sends [Resume] through each machine, because that command needs nothing but the directory.
// By docs/internals/EXCUSES.md, success is promised only if the directory group has a second voter, which can take over as leader.
func (r *run) checkChangesCrossACut(ends []*machine) {
	r.observe()
	if len(r.directory.conf.Voters) < 2 {
		return
	}
	for _, m := range ends {
		if err := r.execute(r.begin(Command{Verb: Resume, From: m.ID}), 2*verdictDelay); err != nil {
			r.failf(changeCrossesACut, "with one link cut, %s can't change the directory: %v", m.ID, err)
			r.describe()
			return
		}
	}
}

// cutDispensableLink cuts a network link between two machines, chosen so that every group keeps a majority. It returns
// those machines, or nil if it finds no such link.
func (r *run) cutDispensableLink(d dice) []*machine {
	r.observe()
	a, both := r.leaderOf(r.directory), d.oneIn(2)
	if a == nil || d.oneIn(4) {
		a = r.anywhere(d)
	}
	// The cut must leave every working group its majority. That includes a recovered or restored group, which r.live
	// omits until a client has written to it.
	groups := filter(r.groups, func(g *group) bool { return !g.doomed || (!g.deleted && r.keepsMajority(g, true, nil)) })
	ends := filter(r.machines, func(b *machine) bool {
		needsLink := func(g *group) bool {
			return !r.keepsMajority(g, true, []*machine{a}) && !r.keepsMajority(g, true, []*machine{b})
		}
		return b != a && b.runs() && !slices.ContainsFunc(r.withDirectory(groups), needsLink)
	})
	// Prefer to cut a link to a leader that has a lost voter to replace.
	lost := func(p raft.Peer) bool { return r.machine(p.ID).gone }
	leaders := filter(ends, func(m *machine) bool {
		return slices.ContainsFunc(r.live(), func(g *group) bool {
			return r.leaderOf(g) == m && slices.ContainsFunc(g.conf.Voters, lost)
		})
	})
	b := cmp.Or(pick(d, leaders), pick(d, ends))
	if b == nil {
		return nil
	}
	if d.oneIn(2) {
		a, b = b, a
	}
	r.cutLinks(d, func(from, to *machine) bool { return (from == a && to == b) || (both && from == b && to == a) })
	return []*machine{a, b}
}

// votes reports whether a machine is a voter of any group, not counting the directory group.
func (r *run) votes(m *machine) bool {
	return slices.ContainsFunc(r.live(), func(g *group) bool { return g.conf.IsVoter(m.ID) })
}

// crashLoopsEnd names the check that a cluster reports a machine that keeps crashing, and moves all voters off it,
// however quickly it restarts.
const crashLoopsEnd = "a crash loop is replaced"

// crashLoop keeps killing and restarting a voter until the cluster replaces it and reports it as crashing.
func (r *run) crashLoop(d dice) bool {
	if !r.settle() {
		return false
	}
	_, m := r.pickTarget(d)
	if m == nil {
		return false
	}
	// Add a machine to replace the crashing one, unless a spare exists. During a rolling upgrade always add one,
	// because the spare's version may be too old.
	if len(filter(r.machines, (*machine).serves)) <= r.Voters || r.upgrading() {
		r.add(pick(d, zones), d)
	}
	down := pick(d, []time.Duration{0, 0, d.upTo(4 * time.Second)})
	var named []raft.PeerID
	for end := time.Now().Add(mendingLimit); time.Now().Before(end); {
		r.halt(m, false)
		r.pause(down)
		r.boot(m)
		r.pause(2*time.Second + d.upTo(DeadAfter/2))
		r.observe()
		if r.votes(m) {
			continue
		}
		via := r.anywhere(d)
		r.unlocked(func() { named = r.directed.Crashing(via.ID) })
		if slices.Contains(named, m.ID) {
			return true
		}
	}
	r.failf(crashLoopsEnd, "%s has crashed for %v; it still votes: %t; the verdict names %v", m.ID, mendingLimit,
		r.votes(m), named)
	r.describe()
	return true
}

// keepsCrashing reports whether m was in a crash loop at or after the given time. A crash loop begins with three
// restarts in a row, and ends after [DeadAfter] of uptime.
func (m *machine) keepsCrashing(since time.Time) bool {
	return m.restarts >= 3 && m.changed.Add(DeadAfter).After(since)
}

package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// repairCrossesACut names the property that a cluster ([Directed]) replaces lost voters even while one network link is
// down, provided that each group has a majority without that link.
const repairCrossesACut = "repair crosses a cut"

// checkRepairCrossesACut checks that lost voters are replaced while one network link is down. It is the first of the
// liveness checks. It ends all other faults, and often destroys a machine if there is nothing to repair. Then it cuts a
// link, usually to the leader of the group that stores the cluster's catalog.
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
	// Wait for elections and joins to finish, but not so long that the cluster starts to replace a lost machine before
	// the link is cut.
	r.pause(DeadAfter/5 + d.upTo(DeadAfter/3))
	if !r.cutDispensableLink(d) {
		return
	}
	if r.Counts["cuts in the liveness phase"]++; !repaired() {
		r.Counts["repairs across a cut"]++
	}
	if !r.await(mendingLimit, repaired) {
		r.failf(repairCrossesACut, "with one link cut, the lost machines %v still vote after %v",
			ids(filter(r.machines, lost)), mendingLimit)
		r.describe()
		return
	}
	r.checkServed(filter(r.machines, (*machine).serves))
}

// cutDispensableLink cuts a network link between two machines, chosen so that every group keeps a majority. It returns
// false if it finds no such link.
func (r *run) cutDispensableLink(d dice) bool {
	r.observe()
	a, both := r.leaderOf(r.directory), d.oneIn(2)
	if a == nil || d.oneIn(4) {
		a = r.anywhere(d)
	}
	ends := filter(r.machines, func(b *machine) bool {
		needsLink := func(g *group) bool {
			return !r.keepsMajority(g, true, []*machine{a}) && !r.keepsMajority(g, true, []*machine{b})
		}
		return b != a && b.runs() && !slices.ContainsFunc(r.withDirectory(r.live()), needsLink)
	})
	// For the link's other end, prefer the leader of a group that has lost a voter, so that the cut gets in the way of
	// replacing that voter.
	lost := func(p raft.Peer) bool { return r.machine(p.ID).gone }
	leaders := filter(ends, func(m *machine) bool {
		return slices.ContainsFunc(r.live(), func(g *group) bool {
			return r.leaderOf(g) == m && slices.ContainsFunc(g.conf.Voters, lost)
		})
	})
	b := cmp.Or(pick(d, leaders), pick(d, ends))
	if b == nil {
		return false
	}
	if d.oneIn(2) {
		a, b = b, a
	}
	r.cutLinks(d, func(from, to *machine) bool { return from == a && to == b || both && from == b && to == a })
	return true
}

// votes reports whether a machine is a voter of any group, not counting the group that stores the cluster's catalog.
func (r *run) votes(m *machine) bool {
	return slices.ContainsFunc(r.live(), func(g *group) bool { return g.conf.IsVoter(m.ID) })
}

// crashLoopsEnd names the property that a cluster ([Directed]) moves all voters off a machine that keeps crashing,
// however quickly it restarts. The cluster's health report must also name the machine.
const crashLoopsEnd = "a crash loop is replaced"

// crashLoop kills and restarts a voter every few seconds, until the system has replaced and reported it.
func (r *run) crashLoop(d dice) bool {
	if !r.settle() {
		return false
	}
	_, m := r.pickTarget(d)
	if m == nil {
		return false
	}
	// Add a machine if there is no spare one, or during an upgrade, so that every group can replace the crashing voter.
	// A new machine suits all groups, because it is empty and runs the newest version.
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
		if r.observe(); r.votes(m) {
			continue
		}
		via := r.anywhere(d)
		if r.unlocked(func() { named = r.directed.Crashing(via.ID) }); slices.Contains(named, m.ID) {
			return true
		}
	}
	r.failf(crashLoopsEnd, "%s has crashed for %v; it still votes: %t; the verdict names %v", m.ID, mendingLimit,
		r.votes(m), named)
	r.describe()
	return true
}

// keepsCrashing reports whether a machine was in a crash loop at the given time or later. As the manual defines it, a
// crash loop begins with three restarts in a row, and ends once the machine has stayed up for [DeadAfter].
func (m *machine) keepsCrashing(since time.Time) bool {
	return m.restarts >= 3 && m.changed.Add(DeadAfter).After(since)
}

package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const noDivergedSnapshots = "I73 a diverged state does not spread"

// RunDiverged tests that a member with a corrupt state does not spread it, even as the only source of snapshots. It
// also tests that the group notices when an operator copies that state to other members. It returns event counts.
func RunDiverged(env Env) map[string]int {
	w, conf := newGroupOfMany(env)
	w.snapshots = false
	all := w.shuffled(conf.Voters)
	odd, behind, current := all[0], all[1:len(all)/2+1], all[len(all)/2+1:]
	odd.tampered, odd.everTampered = true, true
	w.compareUntil("the odd member is named", func(v *raft.Verification) bool {
		return slices.Contains(v.Diverged, odd.ID)
	})
	if w.draw.Chance(0.5) {
		w.count("the odd member is removed and added again")
		w.removeAndAddDiverged(odd)
	}

	stopAll(behind)
	w.pass(10 * election)
	odd.input(odd.save)
	stopAll(current)
	if w.draw.Chance(0.5) {
		w.count("the odd member restarts")
		odd.restart()
	}
	for _, m := range behind {
		m.start()
	}
	w.await(makesProgress, "the odd member stands in", func() bool { return w.leader(0) == odd })
	w.pass(5 * election)
	w.calm()
	w.awaitWhole(0)

	for _, m := range behind {
		m.tampered, m.everTampered = true, true
	}
	if w.draw.Chance(0.5) {
		w.count("the copies are compared among themselves")
		stopAll(current)
		w.compareUntil("the copies are compared", func(*raft.Verification) bool { return true })
		w.calm()
	}
	w.compareUntil("the copies are found out", func(v *raft.Verification) bool {
		return len(v.Disputed) == len(all)-1 && slices.Equal(v.Diverged, []raft.PeerID{odd.ID})
	})

	for _, m := range all {
		m.tampered = false
	}
	w.compareUntil("all agree", func(v *raft.Verification) bool { return len(v.Agreed) == len(all) })
	// Test that a member whose state was repaired does not send its old, corrupt snapshot: make it the leader, and wipe
	// another voter, which then needs a snapshot.
	w.makeLead(odd)
	behind[0].wipe(true)
	w.calm()
	w.awaitWhole(0)
	return w.counts
}

// removeAndAddDiverged checks invariant I72: neither a removal, nor a comparison in the member's absence, ends a finding.
func (w *world) removeAndAddDiverged(odd *machine) {
	peers := []raft.Peer{odd.Peer}
	w.mustChange(message.Edit{Kind: message.EditRemove, Peers: peers})
	w.compareUntil("the others are compared", func(*raft.Verification) bool { return true })
	named := w.awaitLeader(0).state.Configuration.Verification.Diverged
	w.check(slices.Contains(named, odd.ID), compared, "m%d is cleared by its removal", odd.index)
	w.mustChange(message.Edit{Kind: message.EditAdd, Peers: peers})
	w.awaitWhole(0)
}

// newGroupOfMany returns a world with a healthy group of three or five voters.
func newGroupOfMany(env Env) (*world, raft.Configuration) {
	w := newWorld(env)
	w.bootstrap()
	conf := w.awaitWhole(0)
	if len(conf.Voters) == 1 {
		w.replace(&conf, nil, 2)
	}
	return w, conf
}

func stopAll(machines []*machine) {
	for _, m := range machines {
		m.stop()
	}
}

func (w *world) makeLead(m *machine) {
	w.await(makesProgress, "the leadership is transferred", func() bool {
		l := w.awaitLeader(0)
		l.input(func(now time.Duration) { l.member.Transfer(now, m.ID) })
		return l == m
	})
}

// compareUntil requests comparisons of the members' states until ok accepts the result of a new comparison.
func (w *world) compareUntil(what string, ok func(*raft.Verification) bool) {
	after := w.awaitLeader(0).member.Status().Last.Index
	w.await(compared, what, func() bool {
		l := w.awaitLeader(0)
		v := &l.state.Configuration.Verification
		if v.Index > after && ok(v) {
			return true
		}
		l.input(func(now time.Duration) { l.member.VerifyAfter(now, l.state.Last.Index) })
		return false
	})
}

// checkOffered checks invariant I73: a member sends no snapshot if its state is marked as diverged, or was so marked
// when the snapshot was taken.
func (w *world) checkOffered(from *machine, msg *raft.Message) {
	offer, ok := msg.Body.(*message.InstallSnapshot)
	if !ok || from.older {
		return
	}
	named := slices.Concat(from.state.Configuration.Verification.Diverged,
		offer.Meta.Configuration.Verification.Diverged)
	w.check(!slices.Contains(named, from.ID), noDivergedSnapshots, "m%d offers %s a diverged state", from.index,
		msg.To)
}

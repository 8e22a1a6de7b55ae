package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// rollBack downgrades the library and upgrades it again. The old release drops the group's random ID when it compacts
// the log, so the group may choose a second ID. A leader whose log has both IDs must still be able to catch up a wiped
// voter.
func (w *world) rollBack(conf *raft.Configuration) {
	all := w.shuffled(conf.Voters)
	others, keeper := all[:len(all)-1], all[len(all)-1]
	w.snapshots, keeper.keepsLog = false, true
	for at := range w.applied {
		// Forget the entries applied before the group had its random ID. The downgrade may erase that ID, and they
		// could then falsely conflict with new entries at the same indexes.
		if at.life == 0 {
			delete(w.applied, at)
		}
	}
	w.deploy(all, true)
	w.pass(3 * election)
	for _, m := range others {
		m.input(m.save)
	}
	// Return all members to the current release. The one with an uncompacted log goes last, so it is unlikely to become
	// leader.
	w.deploy(all, false)
	w.await(makesProgress, "the group gets a life again", func() bool {
		return !slices.ContainsFunc(all, func(m *machine) bool { return m.life() == 0 })
	})
	if w.awaitWhole(0).Life != conf.Life {
		w.count("a log has two lives")
	}

	// Sometimes restart the member from a snapshot, so that it does not notice the group's previous random ID in its
	// older log entries.
	if w.draw.Chance(0.3) {
		keeper.input(keeper.save)
		keeper.restart()
	}
	w.await(makesProgress, "the leadership is transferred", func() bool {
		l := w.awaitLeader(0)
		l.input(func(now time.Duration) { l.member.Transfer(now, keeper.ID) })
		return l == keeper
	})
	w.united = true
	others[0].wipe(true)
	others[0].start()
	w.storm(6)
	w.calm()
	w.awaitWhole(0)
}

// deploy restarts machines one at a time, with the older release or with the present one.
func (w *world) deploy(machines []*machine, older bool) {
	for _, m := range machines {
		m.older = older
		m.restart()
		w.awaitWhole(0)
	}
}

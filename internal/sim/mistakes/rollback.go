package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// rollBack tests a downgrade followed by an upgrade. The old release does not know the group's random ID, so compaction
// erases that ID, and the upgraded group may choose a new one.
//
// One member never compacts, so its log may end up with both IDs. rollBack makes that member the leader, and checks
// that it can still bring a wiped voter up to date.
func (w *world) rollBack(conf *raft.Configuration) {
	all := w.shuffled(conf.Voters)
	others, keeper := all[:len(all)-1], all[len(all)-1]
	w.snapshots, keeper.keepsLog = false, true
	for at := range w.applied {
		// w.applied is keyed by log index and by the group's random ID, which may be 0 again after the downgrade. Drop
		// the earlier records with ID 0, because they may come from another fork of the group, and would cause false
		// conflicts.
		if at.life == 0 {
			delete(w.applied, at)
		}
	}
	w.deploy(all, true)
	w.pass(3 * election)
	for _, m := range others {
		m.input(m.save)
	}
	// Upgrade all members. The member that has never compacted its log restarts last, so that it is unlikely to become
	// leader.
	w.deploy(all, false)
	w.await(makesProgress, "the group gets a life again", func() bool {
		return !slices.ContainsFunc(all, func(m *machine) bool { return m.life() == 0 })
	})
	if w.awaitWhole(0).Life != conf.Life {
		w.count("a log has two lives")
	}

	// The member's log may contain both the old and the new random ID of the group. Sometimes hide the old ID from the
	// member by taking a snapshot and restarting it, because it does not scan the entries before its snapshot at
	// startup.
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

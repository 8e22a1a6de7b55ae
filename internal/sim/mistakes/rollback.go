package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// rollBack tests a log that contains two life IDs, the random IDs that identify a group. It downgrades the group to
// protocol revision 0, which has no life IDs, and compacts the logs of all members but one. After the next upgrade the
// group may choose a new life ID. The member with the uncompacted log then becomes leader, and must bring a wiped voter
// up to date.
func (w *world) rollBack(conf *raft.Configuration) {
	all := w.shuffled(conf.Voters)
	others, keeper := all[:len(all)-1], all[len(all)-1]
	w.snapshots, keeper.keepsLog = false, true
	for at := range w.applied {
		// Forget the commands that were applied while the group had no ID (life is 0). They may belong to an abandoned
		// fork, and would clash with the commands applied after the downgrade.
		if at.life == 0 {
			delete(w.applied, at)
		}
	}
	w.deploy(all, true)
	w.pass(3 * election)
	for _, m := range others {
		m.input(m.save)
	}
	// Upgrade all members. The one with the uncompacted log restarts last, so that another member is likely to become
	// leader.
	w.deploy(all, false)
	w.await(makesProgress, "the group gets a life again", func() bool {
		return !slices.ContainsFunc(all, func(m *machine) bool { return m.life() == 0 })
	})
	if w.awaitWhole(0).Life != conf.Life {
		w.count("a log has two lives")
	}

	// Sometimes take a snapshot and restart. The member does not scan the entries before its snapshot at startup, so it
	// is then unaware that its log contains two different life IDs (the random IDs that identify a group).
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

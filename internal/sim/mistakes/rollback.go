package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// rollBack downgrades the group to protocol revision 0 and upgrades it again. Meanwhile all members but one, the
// keeper, compact their logs, so the group may get a new life ID. Then the keeper leads, and another voter loses its
// disk.
func (w *world) rollBack(conf *raft.Configuration) {
	all := w.shuffled(conf.Voters)
	others, keeper := all[:len(all)-1], all[len(all)-1]
	w.snapshots, keeper.keepsLog = false, true
	for at := range w.applied {
		if at.life == 0 { // this position may belong to a history that the operator has abandoned
			delete(w.applied, at)
		}
	}
	w.deploy(all, true)
	w.pass(3 * election)
	for _, m := range others {
		m.input(m.save)
	}
	w.deploy(all, false) // the keeper last, so that another member is likely to lead
	w.await(makesProgress, "the group gets a life again", func() bool {
		return !slices.ContainsFunc(all, func(m *machine) bool { return m.life() == 0 })
	})
	if w.awaitWhole(0).Life != conf.Life {
		w.count("a log has two lives")
	}

	if w.draw.Chance(0.3) { // hide both life IDs behind a snapshot, where a restart does not look for them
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

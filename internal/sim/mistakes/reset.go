package mistakes

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// resetNeedlessly simulates an operator who calls ResetPeers on a member with an outdated log, although the other
// members are only temporarily down. The list of voters stays the same. The caller must restart the other members.
func (w *world) resetNeedlessly(conf *raft.Configuration) {
	stale := w.shuffled(conf.Voters)[0]
	stale.stop()
	w.pass(5 * election)
	for _, m := range w.machines {
		m.stop()
	}
	stale.start()
	if len(conf.Voters) > 1 {
		stale.input(func(now time.Duration) {
			err := stale.member.ResetPeers(now, conf.Voters)
			w.check(err == nil, makesProgress, "m%d refuses the reset: %v", stale.index, err)
		})
	}
	w.pass(election)
}

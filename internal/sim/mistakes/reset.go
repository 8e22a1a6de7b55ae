package mistakes

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// resetNeedlessly simulates an operator mistake: calling ResetPeers on a lagging member while the others are only
// temporarily down. The voters stay the same. It leaves the other members stopped.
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

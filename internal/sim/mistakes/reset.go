package mistakes

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// resetNeedlessly calls ResetPeers, with the same voters, on a member that has missed commands, while the other
// members are only down. The caller then starts them all again.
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

package replica

import "time"

const (
	// longPause is from when on clients notice that no command is applied.
	longPause = 100 * time.Millisecond
	// ongoingPause is when a pause is logged before its end, so that its cause is in the log before a
	// leader is replaced for it.
	ongoingPause = time.Second

	pauseCure = "keep large collections in a typed.Map, or else let the method only pin the state, " +
		"and write it in Save; see docs/STATE_MACHINES.md#large-states"
)

// watchPause logs a long call of Snapshot or Digest, see [apply.Applier].Pausing.
func (r *Replica) watchPause(method string) (end func()) {
	begun := time.Now()
	warn := func(text string) {
		r.log.Warn(text, "method", method, "pause", time.Since(begun).Round(time.Millisecond),
			"hint", pauseCure)
	}
	ongoing := time.AfterFunc(ongoingPause, func() {
		warn("raft: commands are waiting until the state is pinned")
	})
	return func() {
		if ongoing.Stop(); time.Since(begun) >= longPause {
			warn("raft: commands have waited long while the state was pinned")
		}
	}
}

package replica

import "time"

const (
	// longPause is the shortest pause in applying commands that clients notice.
	longPause = 100 * time.Millisecond
	// ongoingPause is how long a pause may last before it is logged without waiting for its end. The cause then appears
	// in the log before a leader loses its leadership because of the pause.
	ongoingPause = time.Second

	pauseHint = "keep large collections in a typed.Map, or else let the method only pin the state, " +
		"and write it in Save; see docs/STATE_MACHINES.md#large-states"
)

// watchPause logs a warning if the state machine's Snapshot or Digest method blocks commands for long. Call end when
// the method returns. See [apply.Applier].Pausing.
func (r *Replica) watchPause(method string) (end func()) {
	begun := time.Now()
	warn := func(text string) {
		r.log.Warn(text, "method", method, "pause", time.Since(begun).Round(time.Millisecond),
			"hint", pauseHint)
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

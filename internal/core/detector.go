package core

import "time"

// verdict is what a follower thinks of its leader.
type verdict uint8

const (
	trusted   verdict = iota // it is alive: candidates are refused
	suspected                // it may be dead: follow it, but ask the other voters
	lost                     // it has been silent for the election timeout: stop following it
)

// detector is a follower's failure detector. It answers one question: is the leader alive?
type detector struct {
	verdict verdict
	heardAt time.Duration // when the leader was last heard
	lostAt  time.Duration // when it is lost, unless it is heard before
}

// hear notes a message of the leader, which is lost if no other follows within timeout.
func (d *detector) hear(now, timeout time.Duration) {
	d.verdict, d.heardAt, d.lostAt = trusted, now, now+timeout
}

// disconnect notes that the stream from the leader broke, as it does when a process dies.
func (d *detector) disconnect() { d.verdict = suspected }

// acquit ends a suspicion because the leader's process has answered. That does not prove that it
// still leads, so it is lost at the same time as before.
func (d *detector) acquit() { d.verdict = trusted }

// deadline returns when tick must be called next.
func (d *detector) deadline() time.Duration { return d.lostAt }

// tick updates the verdict, and reports whether it has changed.
func (d *detector) tick(now time.Duration) bool {
	if now < d.deadline() {
		return false
	}
	d.verdict = lost
	return true
}

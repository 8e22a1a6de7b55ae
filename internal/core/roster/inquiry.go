package roster

import "time"

// inquiry is a member's attempt to learn from the peers that it trusts whether a stranger belongs to its group. Questions and
// answers get lost, so the member repeats its question, and draws a conclusion from silence only after times.inquiry.
//
// unknown_peers.go asks the voters about an unknown leader or candidate. other_deployments.go asks the initial peers about a
// group that calls an empty member.
type inquiry struct {
	// askedAt is when the member last asked, or 0.
	askedAt time.Duration
	// isOpen is set while the member waits for answers.
	isOpen bool
	// waited is how long the member has kept asking. It advances only while the stranger keeps sending requests.
	waited time.Duration
}

// mayRepeat reports whether the given pause has passed since the last question.
func (q *inquiry) mayRepeat(now, pause time.Duration) bool {
	return q.askedAt == 0 || now-q.askedAt >= pause
}

// noteQuestion records a question for whose answers the member waits. The time since the previous question is capped, because a
// long gap means that the member had stopped asking.
func (q *inquiry) noteQuestion(now time.Duration, t *times) {
	if q.isOpen {
		q.waited += min(now-q.askedAt, 2*t.election)
	}
	q.isOpen, q.askedAt = true, max(now, 1)
}

// hasTimedOut reports whether running peers would have answered by now.
func (q *inquiry) hasTimedOut(t *times) bool { return q.waited >= t.inquiry }

package replica

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// reportHindrances logs what keeps peers from catching up: each cause when it is new, and again
// every hindranceInterval.
func (l *loop) reportHindrances(now time.Duration, peers []core.PeerStatus) {
	l.hindrances = slices.DeleteFunc(l.hindrances, func(h hindrance) bool {
		return now-h.loggedAt >= hindranceInterval
	})
	for i := range peers {
		p := &peers[i]
		same := func(h hindrance) bool { return h.peer == p.ID && h.cause == p.Hindrance }
		if p.Hindrance == "" || slices.ContainsFunc(l.hindrances, same) {
			continue
		}
		l.hindrances = append(l.hindrances, hindrance{p.ID, p.Hindrance, now})
		l.replica.log.Warn("raft: a member is slow to catch up", "member", string(p.ID),
			"cause", string(p.Hindrance))
	}
}

const hindranceInterval = 10 * time.Minute

// hindrance is a warning that was logged within the last hindranceInterval.
type hindrance struct {
	peer     raft.PeerID
	cause    core.Hindrance
	loggedAt time.Duration
}

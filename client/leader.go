package client

import (
	"net/http"
	"sync"
	"time"
)

// preferredHeader is the response header with which a leader asks clients to send their writes directly to it.
const preferredHeader = "Raft-Preferred"

// leaderPatience is how long the client keeps sending writes to a leader that does not respond. After that, new writes
// go to all members round-robin. It is about the time that a group needs to replace a frozen leader.
const leaderPatience = 500 * time.Millisecond

// maxLeaderRefusals is the number of refusals in a row, such as 401 or 404, after which writes are spread again. Such a
// refusal is usually right, but a member with a wrong setting must not get every write, neither as the leader nor as the quickest.
const maxLeaderRefusals = 4

func isRefusal(status int) bool {
	return status >= http.StatusBadRequest && status != http.StatusConflict
}

// leaderHint remembers which member leads, because a write through a follower takes an extra round trip. A wrong hint
// only costs that round trip, since every member accepts writes.
type leaderHint struct {
	mu     sync.Mutex
	known  bool
	member *member
	// waitingSince is when the client began to wait for the leader. Each response from the leader resets it to zero,
	// and the next write sets it.
	waitingSince time.Time
	// refusals counts the latest writes in a row that the member has refused.
	refusals int
}

// pick returns the member for a new write, or false if the leader is unknown or silent.
func (h *leaderHint) pick() (member *member, ok bool) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waitingSince.IsZero() {
		h.waitingSince = now
	}
	return h.member, h.known && now.Sub(h.waitingSince) < leaderPatience
}

// observe updates the cached leader from a member's response to a write. The response is nil if the attempt failed.
func (h *leaderHint) observe(member *member, response *http.Response) {
	preferred := response != nil && response.Header.Get(preferredHeader) != "" && !isFault(response.StatusCode)
	h.mu.Lock()
	defer h.mu.Unlock()
	if !preferred && member != h.member {
		return
	}
	// A 409 is the answer of a command, and so the same on every member.
	refused := preferred && isRefusal(response.StatusCode)
	if !refused || member != h.member {
		h.refusals = 0
	}
	if refused {
		h.refusals = min(h.refusals+1, maxLeaderRefusals)
	}
	h.known, h.member, h.waitingSince = preferred && h.refusals < maxLeaderRefusals, member, time.Time{}
}

package client

import (
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

// groupClock estimates the Raft group's clock, which decides when idempotency keys expire.
//
// A wrong estimate is safe. One that is ahead makes the service keep keys longer. One that is far behind makes the
// service reject a key as expired, and report the correct time.
type groupClock struct {
	mu sync.Mutex
	// offsets maps each member to how far its clock is ahead of the local clock. The offset comes from the Date header
	// of the member's last response to a write.
	offsets map[*member]time.Duration
	// refused is the group's clock reading from the last response that rejected an idempotency key as expired.
	// refusedAt is the local time when that response arrived.
	refused, refusedAt time.Time
}

// observe updates the estimate of the group's clock from the headers of a member's response to a write. Responses to
// reads are not used, because they might come from a cache.
func (c *groupClock) observe(from *member, response *http.Response) {
	date, err := http.ParseTime(response.Header.Get("Date"))
	if err != nil {
		return
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.offsets == nil {
		c.offsets = map[*member]time.Duration{}
	}
	c.offsets[from] = date.Sub(now)
	if response.StatusCode == http.StatusUnprocessableEntity {
		if refused, err := http.ParseTime(response.Header.Get(expiresHeader)); err == nil {
			c.refused, c.refusedAt = refused, now
		}
	}
}

// keepOnly forgets the clocks of former members.
func (c *groupClock) keepOnly(members []*member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.offsets, func(m *member, _ time.Duration) bool { return !slices.Contains(members, m) })
}

// now estimates the current time on the group's clock. known is false until a member has responded, because the local
// clock alone may be far off.
func (c *groupClock) now() (estimate time.Time, known bool) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.offsets) == 0 {
		return time.Time{}, false
	}
	// The group's clock follows a majority of its members' clocks, so use the median offset. The initial zero stands
	// for the local clock.
	offsets := make([]time.Duration, 1, 8)
	for _, offset := range c.offsets {
		offsets = append(offsets, offset)
	}
	slices.Sort(offsets)
	estimate = now.Round(0).Add(offsets[len(offsets)/2])
	if !c.refused.IsZero() {
		// The group's clock can be ahead of all members' clocks, if those were set back. It then runs at 90% speed
		// until they catch up. So extrapolate its last reported time at that speed.
		if ahead := c.refused.Add(now.Sub(c.refusedAt) / 10 * 9); ahead.After(estimate) {
			estimate = ahead
		}
	}
	return estimate, true
}

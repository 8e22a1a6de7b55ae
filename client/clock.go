package client

import (
	"net/http"
	"slices"
	"sync"
	"time"
)

// groupClock estimates the time of the service's log, by which keys expire.
//
// No guarantee depends on the estimate. If the estimate is ahead, keys are kept longer than necessary. If it is behind,
// the service refuses the write, and reports the log's time.
type groupClock struct {
	mu sync.Mutex
	// offsets has how far each member's clock is ahead of this machine's, by the Date of its last answer to a write.
	offsets map[int]time.Duration
	// refused is the time that the group reported when it last refused an expired key. refusedAt is when that refusal
	// arrived.
	refused, refusedAt time.Time
}

// observe notes the times in a member's answer to a write. Answers to reads are not used, because they might come from
// a cache.
func (c *groupClock) observe(member int, response *http.Response) {
	date, err := http.ParseTime(response.Header.Get("Date"))
	if err != nil {
		return
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.offsets == nil {
		c.offsets = map[int]time.Duration{}
	}
	c.offsets[member] = date.Sub(now)
	if response.StatusCode == http.StatusUnprocessableEntity {
		if refused, err := http.ParseTime(response.Header.Get(expiresHeader)); err == nil {
			c.refused, c.refusedAt = refused, now
		}
	}
}

// now returns the estimate. There is none before the first answer, because this machine's clock alone may be far off.
func (c *groupClock) now() (estimate time.Time, known bool) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.offsets) == 0 {
		return time.Time{}, false
	}
	// The log's time follows the clocks of a majority, so take the median offset. This machine's clock counts too, with
	// the offset 0. A tie between two middle values goes to the later time.
	offsets := make([]time.Duration, 1, 8)
	for _, offset := range c.offsets {
		offsets = append(offsets, offset)
	}
	slices.Sort(offsets)
	estimate = now.Round(0).Add(offsets[len(offsets)/2])
	if !c.refused.IsZero() {
		// After the members' clocks were set back, the log's time is ahead of all of them. It then advances at 90% of
		// real time until the clocks have caught up.
		if ahead := c.refused.Add(now.Sub(c.refusedAt) / 10 * 9); ahead.After(estimate) {
			estimate = ahead
		}
	}
	return estimate, true
}

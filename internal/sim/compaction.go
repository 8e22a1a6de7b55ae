package sim

import (
	"strings"
	"time"
)

// checkCompaction checks that compaction frees disk space (invariant I31). It fills several log segments, and makes
// every member take a snapshot. Each log must then take no more space than its remaining entries plus a few segments.
// To stay fast, the check runs only if segments are small and commands large.
func (c *Cluster) checkCompaction() {
	w := &c.swarm
	if !w.Snapshots || w.SegmentBytes > 8<<10 || w.ValueBytes < 100 {
		return
	}
	size := min(w.ValueBytes, w.Limits.MaxCommandBytes)
	for written := 0; written < 10*w.SegmentBytes; written += 8 * size {
		c.retryUntilAcked("a write is acknowledged", c.now+c.convergenceBound(), func() *op {
			if l := c.leader(); l != nil {
				return c.writeTo(l, commands{n: 8, bytes: size})
			}
			return nil
		})
	}
	deadline := c.now + c.convergenceBound()
	c.await("all members agree and nothing is pending", c.allAgree, deadline)
	for _, m := range c.group() {
		m.snapshots.Request()
	}
	c.runUntil(c.now + time.Millisecond)
	c.await("all members have a snapshot", c.allAgree, deadline)
	for _, m := range c.group() {
		left := c.history.Bytes(m.Member)
		most := 2*left + 5*2*w.SegmentBytes
		bytes := m.disk.Bytes()
		c.check(bytes <= most, "I31 bounds",
			"m%d: the log takes %d bytes for %d bytes of entries, the limit is %d", m.Index, bytes, left,
			most)
		c.report.Snapshots.Measured++
		m.checkLeftovers()
	}
}

// checkLeftovers checks that no partly downloaded or partly deleted snapshot remains on disk. Call it after the member
// has taken a snapshot of its whole log.
func (m *member) checkLeftovers() {
	names, err := m.disk.FS.List("snap")
	m.c.check(err == nil, "disk", "m%d: list the snapshots: %v", m.Index, err)
	for _, name := range names {
		m.c.check(!strings.HasPrefix(name, "recv-") && !strings.HasPrefix(name, "old-"), "I31 bounds",
			"m%d never removes %s", m.Index, name)
	}
}

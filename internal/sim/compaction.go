package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// checkCompaction checks that compaction frees disk space (invariant I31). It fills several log segments, and makes
// every member take a snapshot. Each log must then take no more space than its remaining entries plus a few segments.
// To stay fast, the check runs only if segments are small and commands large.
func (c *Cluster) checkCompaction() {
	w := &c.swarm
	if !w.Snapshots || w.SegmentBytes > 8<<10 || w.ValueBytes < 100 {
		return
	}
	c.fillAndCompact()
	if c.history.Excuse(checkers.TruncatedEntries, slices.ContainsFunc(c.group(), (*member).mayKeepTruncatedEntries)) {
		c.fillAndCompact()
	}
	for _, m := range c.group() {
		left, most := m.logBound()
		bytes := m.disk.Bytes()
		c.check(bytes <= most, "I31 bounds",
			"m%d: the log takes %d bytes for %d bytes of entries, the limit is %d", m.Index, bytes, left,
			most)
		c.report.Snapshots.Measured++
		m.checkLeftovers()
	}
}

// logBound returns the size of the member's entries, and the space that its log may take for them.
func (m *member) logBound() (entries, most int) {
	entries = m.c.history.Bytes(m.Member)
	return entries, 2*entries + 5*2*m.c.swarm.SegmentBytes
}

// mayKeepTruncatedEntries reports whether the member's log is too large, but may begin in the segment that has its latest truncation.
// The truncated entries stay until the log is compacted past that segment; see "Compaction" in docs/internals/FORMAT.md.
func (m *member) mayKeepTruncatedEntries() bool {
	_, most := m.logBound()
	perSegment := raft.Index(2 * m.c.swarm.SegmentBytes / raft.FrameHead)
	return m.disk.Bytes() > most && m.disk.TruncatedAt > 0 && m.Status.First <= m.disk.TruncatedAt+perSegment
}

// fillAndCompact fills several segments, and makes every member take a snapshot.
func (c *Cluster) fillAndCompact() {
	w := &c.swarm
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

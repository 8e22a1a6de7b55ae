//go:build go1.27

package raft

import (
	"cmp"
	"math"
	"time"

	"github.com/jraft-go/jraft/node"
)

// maxHeartbeatInterval keeps [Raft.LastContact] of an idle follower as fresh as under hashicorp/raft, whose leader sends
// an empty AppendEntries at least every 100 ms by default, whatever HeartbeatTimeout is. Health checks rely on that.
const maxHeartbeatInterval = 100 * time.Millisecond

// tuning converts the timeouts and the log retention in c to jraft's settings. hashicorp/raft's HeartbeatTimeout
// becomes the election timeout. The node's automatic snapshots are disabled, because this package schedules snapshots
// itself in runSnapshots.
func tuning(c *Config) node.Tuning {
	timeout := max(c.HeartbeatTimeout, 10*time.Millisecond)
	return node.Tuning{
		ElectionTimeout: timeout, SuspicionTimeout: timeout, HeartbeatInterval: min(timeout/10, maxHeartbeatInterval),
		Snapshot: node.SnapshotPolicy{
			Bytes: -1, Keep: 1, TrailingBytes: -1, BytesPerSecond: -1,
			TrailingEntries: cmp.Or(int(min(c.TrailingLogs, math.MaxInt32)), -1),
		},
	}
}

// heartbeatTimeout returns Config.HeartbeatTimeout, raised to the minimum that the node accepts.
func (r *Raft) heartbeatTimeout() time.Duration { return tuning(r.config.Load()).ElectionTimeout }

// ReloadableConfig returns the settings that [Raft.ReloadConfig] changes.
func (r *Raft) ReloadableConfig() ReloadableConfig {
	c := r.config.Load()
	return ReloadableConfig{
		HeartbeatTimeout: c.HeartbeatTimeout, ElectionTimeout: c.ElectionTimeout,
		SnapshotInterval: c.SnapshotInterval, SnapshotThreshold: c.SnapshotThreshold,
		TrailingLogs: c.TrailingLogs,
	}
}

// ReloadConfig replaces all settings of [ReloadableConfig]. They are in effect when it returns nil.
func (r *Raft) ReloadConfig(rc ReloadableConfig) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := *r.config.Load()
	c.HeartbeatTimeout, c.ElectionTimeout = rc.HeartbeatTimeout, rc.ElectionTimeout
	c.SnapshotInterval, c.SnapshotThreshold = rc.SnapshotInterval, rc.SnapshotThreshold
	c.TrailingLogs = rc.TrailingLogs
	if err := checkConfig(&c); err != nil {
		return err
	}
	if err := r.Node().Tune(r.stretched(&c)); err != nil {
		return r.theirError(err)
	}
	old := r.config.Swap(&c)
	r.warnOfUnused(unusedSettings(old, r.carrier))
	signal(r.reloaded)
	return nil
}

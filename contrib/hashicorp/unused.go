//go:build go1.27

package raft

import (
	"slices"
	"strings"
)

// unusedSettings returns the names of the timing and batching settings that the program has set, but that jraft
// ignores. They cause only a warning, because even [DefaultConfig] and [NewTCPTransport] set some of them.
func unusedSettings(c *Config, trans Transport) (names []string) {
	note := func(name string, unused bool) {
		if unused {
			names = append(names, name)
		}
	}
	usual := DefaultConfig()
	note("ElectionTimeout", c.ElectionTimeout != c.HeartbeatTimeout)
	note("LeaderLeaseTimeout", c.LeaderLeaseTimeout != c.HeartbeatTimeout)
	note("CommitTimeout", c.CommitTimeout != usual.CommitTimeout)
	note("MaxAppendEntries", c.MaxAppendEntries != usual.MaxAppendEntries)
	note("BatchApplyCh", c.BatchApplyCh)
	if has, ok := trans.(hasNetwork); ok {
		t := has.network()
		note("MaxPool", t.config.MaxPool != 0)
		note("MaxRPCsInFlight", t.config.MaxRPCsInFlight != 0)
		note("TimeoutScale", t.TimeoutScale != DefaultTimeoutScale)
	}
	return names
}

// warnOfUnused logs a warning about the settings that the program has set, but that jraft ignores. It leaves out the
// given names, which were already reported.
func (r *Raft) warnOfUnused(reported []string) {
	c := r.config.Load()
	names := slices.DeleteFunc(unusedSettings(c, r.carrier),
		func(name string) bool { return slices.Contains(reported, name) })
	if len(names) > 0 {
		r.log.Warn("raft: these settings don't affect elections or replication: HeartbeatTimeout is the "+
			"only timeout, and batching is automatic",
			"settings", strings.Join(names, ","), "timeout", c.HeartbeatTimeout)
	}
}

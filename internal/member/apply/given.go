package apply

import "github.com/jraft-go/jraft/raft"

// Given returns the index of the last entry or snapshot that may have changed the state machine, or 0 if there is none.
func (a *Applier) Given() raft.Index {
	given := a.kept
	// Package typed only replaces its copy of the configuration. Another watcher may change its state.
	if a.watcher != nil && a.typed == nil {
		given = max(given, a.members.Index)
	}
	// The call that has failed may have done a part of its work.
	if a.fault != nil {
		given = max(given, a.at)
	}
	return given
}

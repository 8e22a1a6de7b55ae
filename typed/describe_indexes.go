package typed

import (
	"math"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// The methods in this file let package rafttest check indexes. It reaches them through a type assertion.

// TypedStaleMaps returns a message for each unstored [Map] that differs from the result of [Rebuild].
func (m probe) TypedStaleMaps() []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.app.state.checkRebuild(m.state)
}

// TypedRefuseDuplicate returns the data that a leader would append in place of e.Data, if the command in e would leave
// a duplicate in a [Unique] index. For any other command it returns e.Data.
func (m probe) TypedRefuseDuplicate(e raft.Entry) []byte {
	if !m.app.state.indexed || !m.app.atomic {
		return e.Data
	}
	data := e.Data
	// A state machine without a member has no disk that could fail.
	_ = trials(m).Try(bridge.TrialOptions{}, func(t bridge.Trial) {
		// A command that panics has no data here, and is left to TypedTrial.
		tried, _ := t.Try(e, math.MaxInt, false)
		if c, command := m.lookUp(tried); command != nil && command.refusesDuplicate(c.refusal) {
			data = tried
		}
	})
	return data
}

package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
)

// VersionHold lets the state machine that embeds it prevent upgrades of the group's version
// (raft.Configuration.Version). Setting a lower node.Options.Version would do that too, but would stop the member if
// the group's version had already risen.
type VersionHold struct{ held atomic.Bool }

// HoldVersion prevents the group's version (raft.Configuration.Version) from rising for as long as this member runs.
func (h *VersionHold) HoldVersion() { h.held.Store(true) }

func (h *VersionHold) hold() *VersionHold { return h }

// HoldOf returns a function that reports whether sm has called HoldVersion, or nil if sm embeds no [VersionHold].
func HoldOf(sm fsm.StateMachine) func() bool {
	if h, ok := sm.(interface{ hold() *VersionHold }); ok {
		return h.hold().held.Load
	}
	return nil
}

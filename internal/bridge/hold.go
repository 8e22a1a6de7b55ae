package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
)

// VersionHold is embedded by a state machine that needs to keep the group's application version
// (raft.Configuration.Version) from rising. Lowering node.Options.Version is no substitute, because a member stops if
// the group's version is already higher than its own.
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

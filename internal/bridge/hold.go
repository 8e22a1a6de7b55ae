package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
)

// VersionHold lets a state machine that embeds it freeze the group's application version (raft.Configuration.Version),
// which normally rises once all members are upgraded. Announcing a lower node.Options.Version would not work instead:
// the member would stop if the group were already past that version.
type VersionHold struct{ held atomic.Bool }

// HoldVersion freezes the group's application version (raft.Configuration.Version). While this member runs, the version
// does not rise, even if all members are upgraded.
func (h *VersionHold) HoldVersion() { h.held.Store(true) }

func (h *VersionHold) hold() *VersionHold { return h }

// HoldOf returns a function that reports whether sm has frozen the group's application version by calling HoldVersion.
// It returns nil if sm does not embed [VersionHold].
func HoldOf(sm fsm.StateMachine) func() bool {
	if h, ok := sm.(interface{ hold() *VersionHold }); ok {
		return h.hold().held.Load
	}
	return nil
}

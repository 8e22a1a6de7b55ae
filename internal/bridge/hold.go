package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
)

// VersionHold, embedded in a state machine, can keep raft.Configuration.Version from rising after all members get a
// newer program. Lowering node.Options.Version is no alternative, because a member stops if its version is below the
// group's.
type VersionHold struct{ held atomic.Bool }

// HoldVersion keeps raft.Configuration.Version from rising while this member runs, even if all members have a newer
// program.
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

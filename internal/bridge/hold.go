package bridge

import (
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
)

// VersionHold lets the state machine that embeds it keep its group's version from rising. Unlike a lower
// Options.Version, a hold does not stop the member if the group's version has already risen.
type VersionHold struct{ held atomic.Bool }

// HoldVersion keeps the version where it is, for as long as the member runs.
func (h *VersionHold) HoldVersion() { h.held.Store(true) }

func (h *VersionHold) hold() *VersionHold { return h }

// HoldOf returns a function that reports whether sm has called HoldVersion, or nil if sm embeds no [VersionHold].
func HoldOf(sm fsm.StateMachine) func() bool {
	if h, ok := sm.(interface{ hold() *VersionHold }); ok {
		return h.hold().held.Load
	}
	return nil
}

package bridge

import (
	"log/slog"
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
)

// Operation holds the settings that a Node, a Host or a Pilot shares with the packages that operate it.
type Operation struct {
	// Logger names the member or Host. That of a Host suppresses no repeated lines, unlike those of the Host's members.
	Logger *slog.Logger
	// WantedVoters is how many voters the autopilot of a Node aims for. It is 0 without an autopilot.
	WantedVoters atomic.Int32
	// RecentlySlow returns the members that a Node has found slow in the last minutes, and has not seen recover. Unlike the warning,
	// the list outlasts the beginning of the group's sleep. It must not be modified.
	RecentlySlow func() []raft.PeerID
	// IsTentative reports whether a Node has the given life ID, and does not know yet that the ID is committed.
	IsTentative func(life uint64) bool
}

// OperationHandle has no exported methods or fields, so embedding it adds nothing to a public API.
type OperationHandle struct{ shared *Operation }

// NewOperationHandle returns the handle of a new [Operation].
func NewOperationHandle(logger *slog.Logger) OperationHandle {
	return OperationHandle{&Operation{Logger: logger}}
}

func (h OperationHandle) operation() *Operation { return h.shared }

// LoggerOf returns the logger of an owner's [Operation]. The owner may be nil, as in a program's test of its routes.
func LoggerOf[T interface {
	comparable
	operation() *Operation
}](owner T) *slog.Logger {
	var none T
	if owner == none {
		return slog.Default()
	}
	return OperationOf(owner).Logger
}

// OperationOf returns the Operation of a type that embeds an [OperationHandle].
func OperationOf(owner interface{ operation() *Operation }) *Operation { return owner.operation() }

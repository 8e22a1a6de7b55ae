package bridge

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Probe lists the further methods of a [Machine] with which package rafttest decodes its commands, and looks into its
// state. A running service calls none of them.
type Probe interface {
	Machine

	// TypedVersion returns typed.App.Version.
	TypedVersion() uint32
	// TypedRelease returns a value that is the same for all state machines of one typed.App, and differs for any other.
	TypedRelease() any
	// TypedAlarms returns the command that each timer (typed.Alarm) proposes when it fires. Simulations run no timers, and
	// propose these commands directly.
	TypedAlarms() (commands [][]byte)
	// TypedCommand decodes cmd into its name, its argument and the hash of its idempotency key, if it has one. The name is
	// empty if the command is unknown.
	TypedCommand(cmd []byte) (name string, arg any, key []byte)
	// TypedWithoutKey returns cmd with its idempotency key removed, or nil if cmd has no such key.
	TypedWithoutKey(cmd []byte) []byte
	// TypedResult decodes a value that Apply has returned for cmd into a result or an error.
	TypedResult(cmd []byte, value any) any
	// TypedQueryArgument decodes arg, the encoded argument of the named query.
	TypedQueryArgument(name string, arg []byte) any
	// TypedStoredCopy deep-copies a typed.Map value by encoding and decoding it. The argument must be a
	// pointer obtained through TypedWatchMaps.
	TypedStoredCopy(value any) (any, error)
	// TypedRefused reports whether a result of Apply encodes an error from the application's command handler.
	TypedRefused(value any) bool
	// TypedSchema lists the application's types and settings for the compatibility check of rafttest.Schema. For example,
	// it may map "state.Jobs.ID" to "uint64". A "!" after the type means that commands encode the field even when it is
	// zero.
	TypedSchema() map[string]string
	// TypedSketch returns what the members of a very large application publish about their types, or "" for a smaller one.
	// It takes that result of an earlier release, and returns an error if an upgrade from that release would be unguarded.
	TypedSketch(earlier string) (sketch string, unguarded error)
	// TypedState returns a pointer to the application's state. No command may run while the caller uses it.
	TypedState() (state any)
	// TypedOnQuery makes the member call f with the name and the encoded argument of each query. Call it before the member
	// starts.
	TypedOnQuery(f func(name string, arg []byte))
	// TypedWatchMaps registers f to be called for each typed.Map entry that the next command reads or writes. f gets the Map's
	// field path in the state, such as ".Users", the key, and a pointer to the value.
	TypedWatchMaps(f func(field string, key, value any, write bool))
	// TypedAnswer runs a query, and returns its result or its error.
	TypedAnswer(name string, arg []byte) any
	// TypedStateSaver is like Snapshot, but omits the idempotency keys, which even failed commands store. Package rafttest
	// uses it to check that a failed command has changed nothing else.
	TypedStateSaver() (fsm.Saver, error)
	// TypedIsolated reports whether the application has the option typed.Isolated.
	TypedIsolated() bool
	// TypedStaleMaps returns a message for each unstored typed.Map that differs from the result of typed.Rebuild.
	TypedStaleMaps() (found []string)
	// TypedRefuseDuplicate returns the data that a leader would append in place of e.Data, if the command in e would leave
	// a duplicate in a typed.Unique index. For any other command it returns e.Data.
	TypedRefuseDuplicate(e raft.Entry) []byte
	// TypedOnPanic makes the member call f for each command that panics on trial, with the panic's value as quoted text.
	// Call it before the member starts.
	TypedOnPanic(f func(cmd []byte, value string, stack []byte))
	// TypedTrial runs the command in e and rolls it back, so that package rafttest can imitate a leader's trial. It returns
	// the value and stack of a panic, or a nil stack if there was none.
	TypedTrial(e raft.Entry) (value string, stack []byte)
}

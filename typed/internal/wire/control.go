package wire

import "github.com/jraft-go/jraft/internal/bridge"

// These are the names of the built-in commands.
const (
	// ReleaseName is the command that typed.Release sends, so that a restored group resumes its timers, outgoing events and
	// background work. It has no argument.
	ReleaseName = bridge.ReleaseName
	// TrimName is the command that drops old events from a typed.Log that no typed.Feed reads. Its argument names the Log's
	// field in the state.
	TrimName = "\xc1trim"
)

// IsControl reports whether name is that of a built-in command.
func IsControl(name []byte) bool { return string(name) == ReleaseName || string(name) == TrimName }

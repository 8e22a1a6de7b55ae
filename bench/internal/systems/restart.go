package systems

import "time"

// These are the things that a child process of the restart benchmark can do.
const (
	RestartFill  = "fill"  // write the logs
	RestartQuick = "quick" // replay them into state machines that compute a checksum of each command
	RestartStuck = "stuck" // the same, but the state machines wait until the memory has been measured
)

// RestartJob is the input of [RunRestart].
type RestartJob struct {
	Dir, Mode               string
	Groups, Commands, Bytes int
}

// RestartResult is the output of [RunRestart].
type RestartResult struct {
	// Took is the time from opening the Host until all commands are applied.
	Took time.Duration
	// CPU is that of the whole process. The parent fills it in.
	CPU time.Duration
	// Held is the live heap and the stacks while the state machines are stuck.
	Held uint64
	// PeakLive is the most live heap that a collection has found, and PeakMapped the most memory that Go has had from the
	// operating system, which includes garbage.
	PeakLive, PeakMapped uint64
}

package directory

import "slices"

// Version is the newest format version of the directory group's commands and state. Members announce it in
// node.Options.Version.
const Version = 2

// LeastVersion is the newest format version that the previous release reads, so no process has to announce it.
// A command of a later version must be sent with node.NeedsVersion.
const LeastVersion = 2

// Version returns the format version that a member needs to apply the command. The state's format version is derived
// from it, so every command that stores a new kind of data must be listed here.
func (c *Command) Version() uint32 {
	if len(c.Ended) > 0 || c.Release != 0 || c.Claim != nil || (c.Delete != nil && c.Delete.ByLog) ||
		c.Stage != nil || c.Activate != "" ||
		slices.ContainsFunc(c.Assign, func(a Assignment) bool { return a.Term != 0 }) {
		return 2
	}
	if c.NoLeaders != "" || (c.Join != nil && c.Join.Empty) {
		return 2
	}
	return 1
}

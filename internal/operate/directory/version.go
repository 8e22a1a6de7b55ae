package directory

import "slices"

// Version is the newest format version of the directory group's commands and state. Members announce it in
// node.Options.Version. Only version 1 commands enter the log until all members support this version.
const Version = 2

// LeastVersion is the newest format version that the previous release reads, so no process has to announce it.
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

// For returns the command without the optional fields that the given format version lacks. Only release 15 needs such
// commands, because its processes can keep a directory in format 1.
func (c Command) For(version uint32) Command {
	if version < 2 {
		c.Assign = slices.Clone(c.Assign)
		for i := range c.Assign {
			c.Assign[i].Term = 0
		}
		if j := c.Join; j != nil {
			c.Join = &Join{Process: j.Process, Limit: j.Limit}
		}
		if d := c.Delete; d != nil {
			c.Delete = &Delete{Name: d.Name, Created: d.Created}
		}
		if c.Claim != nil && c.Claim.Works {
			c.Adopt, c.Claim = &c.Claim.Adopt, nil
		}
	}
	return c
}

package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/raft"
)

// What the group's version lets in: commands, and new voters. Package metadata raises it.

// WithholdVersions keeps the group's version that far below Options.Version. The member's Host may
// have to go back to an earlier program, because other groups of it wait for their upgrade.
func (c *Core) WithholdVersions(now time.Duration, versions uint32) {
	c.advance(now)
	c.metadata.Withhold(versions, now+2*c.times.revision) // the leader's older reports expire by then
}

// versionRises reports whether this leader expects to raise the version once it has new reports.
func (c *Core) versionRises() bool {
	conf := c.configuration()
	holdsBack := func(p raft.Peer) bool {
		f := c.peer(p.ID)
		return conf.Description(p.ID).Version <= conf.Version ||
			f != nil && f.report != nil && f.report.Allows() <= conf.Version
	}
	return c.metadata.Allows() > conf.Version && !slices.ContainsFunc(conf.Members(), holdsBack)
}

// admitVersion returns why a command that needs a version can't be taken; nil: it can.
func (c *Core) admitVersion(needs uint32) error {
	if needs == 0 {
		return nil
	}
	if has := c.tail.ConfigurationAt(c.box.Commit()).Version; has < needs {
		return metadata.ErrVersion(needs, has, c.configuration(), c.o.Links != nil)
	}
	return nil
}

// checkJoinerVersion reports whether a new voter is known to run the group's version. An error
// means that it does not: it would stop as soon as the group depends on it.
func (c *Core) checkJoinerVersion(j *joiner) (known bool, err error) {
	conf := c.configuration()
	if conf.Version == 0 {
		return true, nil
	}
	runs, r := conf.Description(j.peer.ID).Version, c.reportOf(j.peer.ID)
	if r != nil {
		runs, j.unreportedAt = r.Version, 0
	}
	if runs >= conf.Version {
		return true, nil
	}
	if r == nil { // a program without a version reports nothing, so silence has to be timed
		if j.unreportedAt == 0 || !c.peer(j.peer.ID).HasReplied {
			j.unreportedAt = c.now
		}
		if c.now-j.unreportedAt < c.times.joinerReport {
			return false, nil
		}
		return false, fmt.Errorf("%w: the group has version %d, but %s reports none: see that it runs, "+
			"with that version; nothing was changed", raft.ErrVersion, conf.Version, j.peer.ID)
	}
	return false, fmt.Errorf("%w: the group has version %d, but %s runs version %d: upgrade it; "+
		"nothing was changed", raft.ErrVersion, conf.Version, j.peer.ID, runs)
}

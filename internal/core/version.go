package core

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// The version of a group is one that all its state machines understand. It never falls. So a member
// that knows a version to be committed may propose commands that need it, without asking anybody:
// they follow that configuration in the log, and a program that is too old stops there.

// withheld is by how much a member keeps its group below the version that it runs itself.
type withheld struct {
	versions  uint32
	tellUntil time.Duration // a leader that sleeps has to be woken, because that has fallen
}

// WithholdVersions keeps the group's version that far below Options.Version. The member's Host may
// have to go back to an earlier program, because other groups of it wait for their upgrade.
func (c *Core) WithholdVersions(now time.Duration, versions uint32) {
	c.advance(now)
	if versions < c.withheld.versions { // until the leader's older reports have expired
		c.withheld.tellUntil = now + 2*c.times.revision
	}
	c.withheld.versions = min(versions, c.o.Version)
}

// allowsVersionAnew reports whether this member has lately stopped holding the version back.
func (c *Core) allowsVersionAnew() bool {
	return c.now < c.withheld.tellUntil &&
		c.o.Version-c.withheld.versions > c.configuration().Version
}

// versionRises reports whether this leader expects to raise the version once it has new reports.
func (c *Core) versionRises() bool {
	conf := c.configuration()
	holdsBack := func(p raft.Peer) bool {
		f := c.peer(p.ID)
		return conf.Description(p.ID).Version <= conf.Version ||
			f != nil && f.report != nil && f.report.Allows() <= conf.Version
	}
	return c.o.Version-c.withheld.versions > conf.Version &&
		!slices.ContainsFunc(conf.Members(), holdsBack)
}

// raiseVersion raises the version to the lowest that the members allow, and reports whether it did.
// Each has to have said so lately. Its description is not enough: a member that is down may be on
// its way back to the earlier program.
func (c *Core) raiseVersion(next *raft.Configuration) bool {
	lowest := c.o.Version - c.withheld.versions
	for _, p := range c.peers() {
		r := c.reportOf(p.ID)
		if r == nil {
			return false
		}
		lowest = min(lowest, r.Allows())
	}
	if lowest <= next.Version {
		return false
	}
	next.Version = lowest
	return true
}

// admitVersion returns why a command that needs a version can't be taken; nil: it can.
func (c *Core) admitVersion(needs uint32) error {
	if needs == 0 {
		return nil
	}
	has := c.tail.ConfigurationAt(c.box.Commit()).Version
	if needs <= has {
		return nil
	}
	var lagging []string
	conf := c.configuration()
	for _, p := range conf.Members() {
		if v := conf.Description(p.ID).Version; v < needs {
			lagging = append(lagging, fmt.Sprintf("%s (version %d)", p.ID, v))
		}
	}
	advice := "all members have been upgraded, and it rises as soon as they all answer the leader"
	if c.o.Links != nil {
		advice += ", and no process that shares a group with one of them runs the earlier program"
	}
	if conf.Life == 0 { // there are no descriptions yet, so upgraded members would be named, too
		advice = "members tell their versions only once none runs an earlier release of this library: " +
			"finish that upgrade"
	} else if len(lagging) > 0 {
		advice = "upgrade or remove " + strings.Join(lagging, ", ")
	}
	return fmt.Errorf("%w: the command needs version %d, but the group has version %d: %s",
		raft.ErrVersion, needs, has, advice)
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

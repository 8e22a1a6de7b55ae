package core

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core/metadata"
	"github.com/jraft-go/jraft/raft"
)

// This file checks commands and new voters against the group's state machine version. Package metadata decides when that
// version rises.
//
// It adds two checks to the Raft paper. A leader rejects a command that some member could not apply, and a new voter whose
// version is too old. Without them, a member would stop at an entry that the quorum needs it to apply.

// WithholdVersions caps the group's state machine version at Options.Version minus the given number. A Host keeps the
// cap until all its groups can be upgraded. Upgrades are irreversible, so a single upgraded group would prevent rolling
// back the Host's program.
func (c *Core) WithholdVersions(now time.Duration, versions uint32) {
	c.advance(now)
	// If the version cap rises, keep reporting it until the leader's cached copy of the old cap has surely expired.
	// That cache lasts for times.contact.
	c.described.Withhold(versions, now+2*c.times.contact)
}

// admitVersion returns an error if a command needs a higher state machine version than the one in the group's committed
// configuration.
func (c *Core) admitVersion(needs uint32) error {
	if needs == 0 {
		return nil
	}
	if has := c.log.ConfigurationAt(c.log.Commit()).Version; has < needs {
		return metadata.ErrVersion(needs, has, c.configuration(), c.o.Links != nil)
	}
	return nil
}

// checkJoinerVersion reports whether a new voter is known to support the group's state machine version. It returns an
// error if the voter's version is too old, because that voter would stop just when the quorum begins to depend on it.
func (c *Core) checkJoinerVersion(j *joiner) (known bool, err error) {
	conf := c.configuration()
	if conf.Version == 0 || isWitness(j.peer) {
		return true, nil
	}
	runs, r := conf.Description(j.peer.ID).Version, c.metadata().ReportOf(j.peer.ID)
	if r != nil {
		runs, j.unreportedAt = r.Version, 0
	}
	if runs >= conf.Version {
		return true, nil
	}
	// Wait only a limited time for the new voter to report its state machine version. An application that sets no
	// version never reports one.
	if r == nil {
		if j.unreportedAt == 0 || !c.peer(j.peer.ID).hasReplied {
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

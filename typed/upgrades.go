package typed

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// OnConfiguration implements [fsm.ConfigurationWatcher].
func (m upgrades) OnConfiguration(c raft.Configuration) {
	full := withoutWitness(c)
	m.version.Store(uint64(c.Version))
	m.others = m.app.schemas.otherPrograms(&full, m.id)
	m.noteAtomicSupport(&full)
	m.noteConfiguration(&full)
	m.noteOrderings(&full)

	// All members must choose the same digest and the same time zones, also in a replay. Earlier releases take a witness
	// for a member of release 6 when they make these choices, so do the same until all members have the correction.
	agreed := &c
	if m.allKnowWitnesses(&full) {
		agreed = &full
	}
	m.zeros = digestZeros(agreed)
	m.followZones(agreed)

	if c.Verification.Pending == c.Index {
		m.comparer.setChanged(false)
	}
	m.checkpointForConfiguration(c.Index)
	m.wakeWorkers()
}

// withoutWitness returns c with only the members that run the application. A witness has no state machine, so it never
// reports a schema, and its release does not matter to this package.
func withoutWitness(c raft.Configuration) raft.Configuration {
	full := c.Clone()
	isWitness := func(p raft.Peer) bool { return c.IsWitness(p.ID) }
	full.Voters = slices.DeleteFunc(full.Voters, isWitness)
	full.Outgoing = slices.DeleteFunc(full.Outgoing, isWitness)
	full.Learners = slices.DeleteFunc(full.Learners, isWitness)
	return full
}

// allKnowWitnesses reports whether the members of full, a configuration without a witness, are known to tell a witness
// from an old release. A learner that has not reported yet does not count, or adding one would change the result.
func (m upgrades) allKnowWitnesses(full *raft.Configuration) bool {
	return m.app.schemas.allAtLeast(full, levelLeaderTrial) &&
		!slices.ContainsFunc(full.Voters, func(p raft.Peer) bool { return !hasSchema(full, p.ID) })
}

// configurationView holds the parts of the applied configuration that goroutines other than the applier need.
type configurationView struct {
	life     uint64
	recovery raft.LogID
	// behind lists the other members that are not known to have this member's level.
	behind []memberLevel
	// lowest is the lowest level of any member.
	lowest level
}

type memberLevel struct {
	id    raft.PeerID
	level level
}

func (m upgrades) noteConfiguration(c *raft.Configuration) {
	v := &configurationView{life: c.Life, recovery: c.Recovery, lowest: ownLevel}
	for _, p := range c.Members() {
		if l := m.app.schemas.levelOf(c, p.ID); l < ownLevel && p.ID != m.id && m.id != "" {
			v.behind, v.lowest = append(v.behind, memberLevel{p.ID, l}), min(v.lowest, l)
		}
	}
	m.conf.Store(v)
}

// checkLevel returns an error unless all members are known to have at least the given level.
func (v *configurationView) checkLevel(needed level) error {
	if v.lowest >= needed {
		return nil
	}
	var outdated []raft.PeerID
	for _, m := range v.behind {
		if m.level < needed {
			outdated = append(outdated, m.id)
		}
	}
	release := "this release"
	if needed == levelControl {
		release = "release 8"
	}
	return fmt.Errorf("%w: the members %v are not known to run %s of the library; upgrade, start or remove them",
		raft.ErrVersion, outdated, release)
}

package mistakes

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// These are the invariants about the member metadata in a configuration; see docs/internals/INVARIANTS.md.
const (
	described  = "I70 descriptions are true"
	understood = "I71 no member is given what it does not understand"
	compared   = "I72 exactly the odd states are named"
)

// program is what the operator has installed on a machine.
type program struct {
	version        uint32
	schema         string
	labels         map[string]string
	verifyInterval time.Duration
	// tampered is true while the machine's state differs from the result of its log.
	tampered     bool
	everTampered bool
}

// RunPrograms simulates an operator who upgrades the application, changes members' labels, rolls upgrades back, and
// corrupts a member's state machine. It returns how often each of these events occurred.
func RunPrograms(env Env) map[string]int {
	w := newWorld(env)
	w.needs = map[uint64]uint32{}
	w.bootstrap()
	conf := w.awaitWhole(0)
	for version := uint32(1); version <= 2; version++ {
		w.rollOut(&conf, version)
		// Restart a random voter with the same version, so that only its labels change.
		w.shuffled(conf.Voters)[0].deploy(version)
		w.addOutdated(&conf)
		if len(conf.Voters) >= 3 {
			w.tamper(&conf)
		}
	}
	return w.counts
}

// deploy restarts a member with the given version, and with random labels or none.
func (m *machine) deploy(version uint32) {
	m.w.Note(m.index, "is given version", uint64(version))
	m.version, m.labels = version, nil
	if m.w.draw.Chance(0.7) {
		m.labels = map[string]string{"zone": fmt.Sprint(m.w.draw.Pick(100))}
	}
	m.restart()
}

// rollOut upgrades the members to an application version one at a time, while clients already send commands that need
// that version. In some runs the first upgraded member is stopped, and temporarily returns with its old version.
func (w *world) rollOut(conf *raft.Configuration, version uint32) {
	w.wantedVersion = version
	all := w.withPrograms(conf)
	takesBack := len(all) >= 3 && w.draw.Chance(0.5)
	// Sometimes upgrade the leader halfway through, so that the remaining members are upgraded under a new leader.
	if l := w.awaitLeader(0); w.draw.Chance(0.5) && !l.isWitness() {
		i := slices.Index(all, l)
		all[i], all[len(all)/2] = all[len(all)/2], l
	}
	for i, m := range all {
		if takesBack && i == len(all)-1 {
			w.count("takes an upgrade back")
			all[0].stop()
			all[0].version--
			// Wait until the leader forgets the version that the stopped member reported before its downgrade.
			w.pass(3 * election)
		}
		m.deploy(version)
		w.storm(4)
	}
	w.calm()
	if takesBack {
		w.awaitDescriptions(conf)
		all[0].deploy(version)
	}
	w.awaitDescriptions(conf)
	w.await(understood, "the new command is accepted once all members have it", func() bool {
		command := w.awaitLeader(0).write()
		w.RunUntil(w.Now() + heartbeat)
		_, acked := w.acked[command]
		return acked && w.needs[command] == version
	})
}

// awaitDescriptions waits until every member knows the application version and labels of every other member, as
// invariant I70 requires.
func (w *world) awaitDescriptions(conf *raft.Configuration) {
	for _, m := range w.shuffled(conf.Voters) {
		w.await(described, "all members know the labels and versions of all", func() bool {
			return !slices.ContainsFunc(conf.Voters, func(p raft.Peer) bool {
				d, other := m.state.Configuration.Description(p.ID), w.machine(p.ID)
				return d.Version != other.version || !maps.Equal(d.Labels, other.labels)
			})
		})
	}
}

// addOutdated checks that a new voter is rejected until its application is upgraded to the group's version.
func (w *world) addOutdated(conf *raft.Configuration) {
	m := w.newMachine()
	m.deploy(w.wantedVersion - 1)
	add := message.Edit{Kind: message.EditAdd, Peers: []raft.Peer{m.Peer}}
	w.await(understood, "a voter that is too old is told so", func() bool {
		l := w.awaitLeader(0)
		return !w.change(add) && errors.Is(l.changed.Err, raft.ErrVersion)
	})
	w.count("an old program is refused")
	m.deploy(w.wantedVersion)
	w.mustChange(add)
	*conf = w.awaitWhole(0)
	w.awaitDescriptions(conf)
}

// tamper corrupts the state of a member, often the leader, and rebuilds that member once it is reported as diverged.
func (w *world) tamper(conf *raft.Configuration) {
	all, scheduled := w.withPrograms(conf), w.draw.Chance(0.5)
	for _, m := range all {
		m.verifyInterval = 0
		if scheduled {
			m.verifyInterval = 2 * election
		}
		m.restart()
	}
	odd := all[0]
	w.awaitWhole(0)
	if w.draw.Chance(0.5) {
		w.count("tampers with the leader")
		odd = w.awaitLeader(0)
	}
	odd.tampered, odd.everTampered = true, true
	verify := func(what string, ok func(*raft.Verification) bool) {
		w.await(compared, what, func() bool {
			if m := all[w.draw.Pick(len(all))]; !scheduled {
				m.verify()
			}
			w.storm(2)
			w.calm()
			w.pass(2 * election)
			return ok(&w.awaitLeader(0).state.Configuration.Verification)
		})
	}
	named := func(v *raft.Verification) bool { return slices.Contains(v.Diverged, odd.ID) }
	verify("the odd member is named", named)
	w.await(compared, "the odd member stops leading", func() bool { return w.awaitLeader(0) != odd })

	odd.stop()
	after := w.awaitLeader(0).member.Status().Last.Index
	l := w.awaitLeader(0)
	w.await(compared, "the others are compared while it is down", func() bool {
		l = w.awaitLeader(0)
		l.input(func(now time.Duration) { l.member.VerifyAfter(now, after) })
		return l.state.Configuration.Verification.Index > after
	})
	w.check(named(&l.state.Configuration.Verification), compared, "m%d is cleared unseen", odd.index)

	odd.wipe(true)
	odd.tampered = false
	odd.start()
	w.await(compared, "a rebuilt member is cleared without a request", func() bool {
		return !named(&w.awaitLeader(0).state.Configuration.Verification)
	})
	verify("all members agree", func(v *raft.Verification) bool { return len(v.Agreed) == len(all) })
	for _, m := range all {
		m.verifyInterval = 0
		m.restart()
	}
	*conf = w.awaitWhole(0)
}

// verify asks the group to check that all members' state machines have the same state.
func (m *machine) verify() {
	m.input(func(now time.Duration) { m.member.VerifyAfter(now, m.state.Last.Index) })
}

// versioned marks p, with a probability of one half, as requiring the application version that is being rolled out.
func (w *world) versioned(p core.Proposal) core.Proposal {
	if w.wantedVersion > 0 && w.draw.Chance(0.5) {
		p.Version, w.needs[p.ID] = w.wantedVersion, w.wantedVersion
	}
	return p
}

// checkVersion checks that a command is applied only after the group's configuration records the application version
// that the command requires, or a later one (invariant I71).
func (m *machine) checkVersion(command uint64) {
	needs, has := m.w.needs[command], m.state.Configuration.Version
	m.w.check(needs <= has, understood, "command %d needs version %d, the group has %d", command,
		needs, has)
}

// checkMetadata checks the configuration that m has just applied (invariants I71 and I72). The group's application
// version must not decrease, and every member except witnesses must support it. A member may be listed as diverged only
// if the simulator has corrupted its state.
func (m *machine) checkMetadata(before *raft.Configuration) {
	w, conf := m.w, &m.state.Configuration
	w.check(conf.Version >= before.Version, understood, "the version falls to %d", conf.Version)
	for _, p := range conf.Members() {
		w.check(w.machine(p.ID).version >= conf.Version || conf.IsWitness(p.ID), understood,
			"the group has version %d, which %s does not run", conf.Version, p.ID)
	}
	for _, id := range conf.Verification.Diverged {
		w.check(w.machine(id).everTampered, compared, "%s is named, although its state is right", id)
	}
}

// digest hashes the state machine for a pending consistency check, and reports the hash after a random delay.
func (m *machine) digest() {
	d := message.Digest{Index: m.state.Configuration.Verification.Pending}
	if d.Index <= m.digested || m.isWitness() {
		return
	}
	m.digested = d.Index
	if d.Index == m.state.Last.Index {
		state, _ := binary.Append(fmt.Append(nil, m.tampered), binary.BigEndian, m.state.commands)
		d.Sum = sha256.Sum256(state)
	}
	m.later(m.w.draw.Between(time.Millisecond, election), func(now time.Duration) {
		if m.digested == d.Index {
			m.member.Digested(now, d)
		}
	})
}

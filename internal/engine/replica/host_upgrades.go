package replica

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// A group's version never falls, and an operator upgrades processes, not groups. If the groups that
// happen to lie on upgraded processes rose at once, none of those could go back, although half of
// the cluster still runs the earlier program. So while one group of a Host waits for the upgrade of
// another process, the Host keeps its other groups from passing that one.
//
// Groups with different values of Options.Version have different state machines, and don't hold
// each other back. Nor does a broken group, whose metadata may never say that a process was
// upgraded: it is enough that another group says so.

// startPatience is for how many election timeouts a Host expects the next of its stored groups to
// be started. Until then it can't know whether one of them waits.
const startPatience = 10

// upgrades is what a Host knows of an upgrade of its cluster.
type upgrades struct {
	limits atomic.Pointer[versionLimits] // nil: there are none

	mu        sync.Mutex
	gaps      map[versionGap]int // in how many groups
	upgraded  map[program]bool   // outlasts the groups that have said so, which rise and have no gap
	unstarted map[raft.GroupID]bool
	giveUp    *time.Timer // on those
}

// versionGap is what a group says about another process, while the group's version is below the one
// that its member here runs.
type versionGap struct {
	program
	upgraded bool   // the process runs the program; otherwise the group waits for that
	has      uint32 // the group's version, if it waits
}

// program is a version on another process.
type program struct {
	peer raft.PeerID
	runs uint32
}

// versionLimits is the part of upgrades that members read in their turns.
type versionLimits struct {
	starting bool
	lowest   map[uint32]uint32 // versionGap.has, by versionGap.runs
}

// expectGroups records the groups that are stored.
func (h *Host) expectGroups(stored []raft.GroupID) {
	u := &h.upgrades
	u.gaps, u.unstarted = map[versionGap]int{}, map[raft.GroupID]bool{}
	u.upgraded = map[program]bool{}
	for _, g := range stored {
		u.unstarted[g] = true
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.limits.Store(&versionLimits{starting: len(stored) > 0})
	u.giveUp = time.AfterFunc(startPatience*h.opts.ElectionTimeout, func() {
		h.changeUpgrades(func() { u.unstarted = nil })
	})
}

// withheldVersions returns by how much this member keeps its group below Options.Version.
func (l *loop) withheldVersions() uint32 {
	if o := &l.replica.opts; o.HoldsVersion != nil && o.HoldsVersion() {
		return o.Version
	}
	limits := l.replica.host.upgrades.limits.Load()
	if limits == nil || !limits.starting && len(limits.lowest) == 0 {
		return 0
	}
	runs := l.replica.opts.Version
	limit, limited := limits.lowest[runs]
	switch {
	case l.beganEmpty && limit == 0: // a new group must not be left without any version
		return 0
	case limits.starting && !l.beganEmpty:
		return runs
	case limited:
		return runs - limit
	}
	return 0
}

// gapsIn returns the gaps of this member's group. A member that was removed would wait for ever,
// because it hears of no upgrade. So would one that finds no leader although its peer's process
// runs: the peer has failed there.
func (l *loop) gapsIn(s *View) (gaps []versionGap) {
	r := l.replica
	o, conf := &r.opts, &s.Configuration
	if s.Removed || conf.Version >= o.Version || conf.Version == 0 && l.beganEmpty {
		return nil
	}
	broken := s.leaderless != nil && s.at-s.leaderless.since >= startPatience*s.electionTimeout
	for _, p := range conf.Members() {
		// Otherwise only a leader introduces two Hosts. In a group with a life, all can decode that.
		if broken && r.links != nil && p.ID != o.ID && conf.Life != 0 {
			r.links.Greet(p)
		}
		switch {
		case p.ID == o.ID, broken && r.links != nil && r.links.To(p.ID).Up:
		case conf.Description(p.ID).Version < o.Version:
			gaps = append(gaps, versionGap{program: program{p.ID, o.Version}, has: conf.Version})
		case s.leaderless == nil:
			gaps = append(gaps, versionGap{program: program{p.ID, o.Version}, upgraded: true})
		}
	}
	return gaps
}

// noteGaps tells the Host when the gaps have changed, and once after the start.
func (l *loop) noteGaps(gaps []versionGap) {
	h, was := l.replica.host, l.gaps
	if h.upgrades.limits.Load() == nil || l.gapsNoted && slices.Equal(was, gaps) {
		return
	}
	l.gaps, l.gapsNoted = gaps, true
	h.changeUpgrades(func() {
		u := &h.upgrades
		if u.unstarted[l.replica.opts.Group] {
			delete(u.unstarted, l.replica.opts.Group)
			u.giveUp.Reset(startPatience * h.opts.ElectionTimeout)
		}
		for _, gap := range was {
			if u.gaps[gap]--; u.gaps[gap] == 0 {
				delete(u.gaps, gap)
			}
		}
		for _, gap := range gaps {
			if u.gaps[gap]++; !gap.upgraded && !slices.Contains(was, gap) {
				delete(u.upgraded, gap.program) // it may have been rolled back
			}
		}
	})
}

// forgetGaps is for a member that has ended. If its whole Host ends, the others must not rise in
// their last moments.
func (l *loop) forgetGaps() {
	h := l.replica.host
	h.mu.RLock()
	ends := h.refusal != nil
	h.mu.RUnlock()
	if !ends {
		l.noteGaps(nil)
	}
}

// changeUpgrades makes a change, and gives a turn to the members whose groups may rise now.
func (h *Host) changeUpgrades(change func()) {
	u := &h.upgrades
	u.mu.Lock()
	change()
	next := &versionLimits{starting: len(u.unstarted) > 0, lowest: map[uint32]uint32{}}
	for gap := range u.gaps {
		if gap.upgraded {
			u.upgraded[gap.program] = true
		}
	}
	for gap := range u.gaps {
		lowest, ok := next.lowest[gap.runs]
		if !u.upgraded[gap.program] && (!ok || gap.has < lowest) {
			next.lowest[gap.runs] = gap.has
		}
	}
	before := u.limits.Swap(next)
	u.mu.Unlock()
	if before.starting == next.starting && maps.Equal(before.lowest, next.lowest) {
		return
	}
	for _, r := range h.members() {
		if r.view.Load().Configuration.Version < r.opts.Version {
			r.inbox.poke()
		}
	}
}

package replica

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// A group's version never decreases, and an operator upgrades processes, not groups. Suppose that each group raised its
// version as soon as all of its own processes were upgraded. Then none of those processes could be rolled back,
// although half of the cluster still runs the earlier program. So while one group of a Host waits for the upgrade of
// another process, the Host keeps its other groups from exceeding that group's version.
//
// Groups with different values of Options.Version have different state machines, and don't hold each other back. A
// broken group does not hold others back either. Its metadata may never record that a process was upgraded, so the Host
// accepts that information from any other group.

// startPatience is how many election timeouts a Host waits for the next of its stored groups to be started. Until a
// group has started, the Host can't know whether that group waits for an upgrade.
const startPatience = 10

// upgrades tracks the progress of a rolling upgrade, as the groups of one Host see it.
type upgrades struct {
	limits atomic.Pointer[versionLimits] // nil in the private Host of a standalone replica
	// minVoters is how many voters a group needs to raise its version.
	minVoters atomic.Int64

	mu sync.Mutex
	// gaps counts the groups that report each versionGap.
	gaps map[versionGap]int
	// upgraded lists the processes that are known to be upgraded. A process stays in this map after the groups that
	// reported its upgrade have raised their versions, and so no longer report any versionGap.
	upgraded  map[program]bool
	unstarted map[raft.GroupID]bool
	// giveUp stops waiting for the groups in unstarted.
	giveUp *time.Timer
}

// versionGap records whether another process of a group has been upgraded. A group has gaps while its version is lower
// than the version that its local member runs.
type versionGap struct {
	program
	upgraded bool   // the process runs the new version; otherwise the group waits for it
	has      uint32 // the group's current version, if the group waits
}

// program identifies another process, and the version that it must run for the upgrade to finish.
type program struct {
	peer raft.PeerID
	runs uint32
}

// versionLimits is an immutable summary of upgrades, which members read in their turns.
type versionLimits struct {
	starting bool
	// lowest maps each value of Options.Version to the lowest version of any group that waits to be upgraded to it.
	lowest map[uint32]uint32
}

// expectGroups records the stored groups, which must start before the Host's groups may raise their versions.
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

// withheldVersions returns how far below Options.Version this member must keep its group's version.
func (l *loop) withheldVersions() uint32 {
	if o := &l.replica.opts; o.HoldsVersion != nil && o.HoldsVersion() || l.lacksVotersToUpgrade() {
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

// SetMinVotersToUpgrade keeps each group with fewer voters from raising its version.
func (h *Host) SetMinVotersToUpgrade(voters int) {
	if h.upgrades.minVoters.Swap(int64(voters)) != int64(voters) {
		h.wakeOutdated()
	}
}

func (l *loop) lacksVotersToUpgrade() bool {
	needed := int(l.replica.host.upgrades.minVoters.Load())
	if needed == 0 {
		return false
	}
	conf := &l.replica.view.Load().Configuration
	isNew := l.beganEmpty && conf.Version == 0 // a new group must not be left without any version
	return !isNew && len(conf.Voters) < needed
}

// gapsIn returns the version gaps of this member's group. A removed member reports no gaps, because it never learns of
// upgrades, and would wait forever. A member that has long been without a leader doesn't learn of upgrades either. It
// ignores each peer whose process is running, because the group's member in that process must have failed.
func (l *loop) gapsIn(s *View) (gaps []versionGap) {
	r := l.replica
	o, conf := &r.opts, &s.Configuration
	if s.Removed || conf.Version >= o.Version || conf.Version == 0 && l.beganEmpty {
		return nil
	}
	broken := s.leaderless != nil && s.at-s.leaderless.since >= startPatience*s.electionTimeout
	for _, p := range conf.Members() {
		// Normally only a leader starts the heartbeats between two Hosts, and this group has no leader, so start them
		// here. If the group has a life ID, all of its members can decode Host heartbeats.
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

// noteGaps reports the member's version gaps to the Host, the first time and whenever they change.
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
				delete(u.upgraded, gap.program) // the process may have been rolled back
			}
		}
	})
}

// forgetGaps removes the version gaps of a stopped member. It keeps them if the whole Host is stopping, so that the
// other groups don't raise their versions just before they stop.
func (l *loop) forgetGaps() {
	h := l.replica.host
	h.mu.RLock()
	ends := h.refusal != nil
	h.mu.RUnlock()
	if !ends {
		l.noteGaps(nil)
	}
}

// changeUpgrades calls change under the lock, recomputes the version limits, and wakes the members whose groups may now
// raise their versions.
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
	if before.starting != next.starting || !maps.Equal(before.lowest, next.lowest) {
		h.wakeOutdated()
	}
}

// wakeOutdated gives a turn to each member whose group has a lower version than the member's program.
func (h *Host) wakeOutdated() {
	for _, r := range h.members() {
		if r.view.Load().Configuration.Version < r.opts.Version {
			r.inbox.poke()
		}
	}
}

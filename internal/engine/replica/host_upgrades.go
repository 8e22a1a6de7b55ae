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
// each other back.

// startPatience is for how many election timeouts a Host expects the next of its stored groups to
// be started. Until then it can't know whether one of them waits.
const startPatience = 10

// upgrades is what a Host knows of an upgrade of its cluster.
type upgrades struct {
	limits atomic.Pointer[versionLimits] // nil: there are none

	mu        sync.Mutex
	waiting   map[versionGap]int // how many groups
	unstarted map[raft.GroupID]bool
	giveUp    *time.Timer // on those
}

// versionGap is a group whose version is below the one that its member here runs, because another
// member does not run that yet.
type versionGap struct{ runs, has uint32 }

// versionLimits is the part of upgrades that members read in their turns.
type versionLimits struct {
	starting bool
	lowest   map[uint32]uint32 // versionGap.has, by versionGap.runs
}

// expectGroups notes the groups that are stored.
func (h *Host) expectGroups(stored []raft.GroupID) {
	u := &h.upgrades
	u.waiting, u.unstarted = map[versionGap]int{}, map[raft.GroupID]bool{}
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

// gapIn returns the gap of this member's group; zero: it waits for nobody. A member that was
// removed would wait for ever, because it hears of no upgrade.
func (l *loop) gapIn(s *View) versionGap {
	o, conf := &l.replica.opts, &s.Configuration
	if s.Removed || conf.Version >= o.Version || conf.Version == 0 && l.beganEmpty {
		return versionGap{}
	}
	lags := func(p raft.Peer) bool {
		return p.ID != o.ID && conf.Description(p.ID).Version < o.Version
	}
	if !slices.ContainsFunc(conf.Members(), lags) {
		return versionGap{}
	}
	return versionGap{o.Version, conf.Version}
}

// noteGap tells the Host when the gap has changed, and once after the start.
func (l *loop) noteGap(gap versionGap) {
	h, was := l.replica.host, l.gap
	if h.upgrades.limits.Load() == nil || was != nil && *was == gap {
		return
	}
	l.gap = &gap
	h.changeUpgrades(func() {
		u := &h.upgrades
		if u.unstarted[l.replica.opts.Group] {
			delete(u.unstarted, l.replica.opts.Group)
			u.giveUp.Reset(startPatience * h.opts.ElectionTimeout)
		}
		if was != nil {
			if u.waiting[*was]--; u.waiting[*was] == 0 {
				delete(u.waiting, *was)
			}
		}
		u.waiting[gap]++
	})
}

// forgetGap is for a member that has ended. If its whole Host ends, the others must not rise in
// their last moments.
func (l *loop) forgetGap() {
	h := l.replica.host
	h.mu.RLock()
	ends := h.refusal != nil
	h.mu.RUnlock()
	if !ends {
		l.noteGap(versionGap{})
	}
}

// changeUpgrades makes a change, and gives a turn to the members whose groups may rise now.
func (h *Host) changeUpgrades(change func()) {
	u := &h.upgrades
	u.mu.Lock()
	change()
	next := &versionLimits{starting: len(u.unstarted) > 0, lowest: map[uint32]uint32{}}
	for gap := range u.waiting {
		if lowest, ok := next.lowest[gap.runs]; gap.runs > 0 && (!ok || gap.has < lowest) {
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

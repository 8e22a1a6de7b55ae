package explore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/raft"
)

// liveness checks that a majority of the committed voters that have their data and reach each other
// elects a leader, whatever one of them has missed. That leader must commit a command, and every
// running member of its configuration must apply it.
//
// Former members are switched off, and so is each minority in turn. The others run with their real
// timers. The map has the verdict on each set of running members.
type liveness map[[len(ids)]*state]string

// patience is how long the running members have.
const patience = 100 * electionTimeout

func (l liveness) check(members []*state, committed *history) (fault string) {
	for off := range 1 << len(members) {
		var running [len(ids)]*state
		for i, m := range members {
			if off&(1<<i) == 0 {
				running[i] = m
			}
		}
		if !mustServe(members, running, committed) {
			continue
		}
		if _, known := l[running]; !known {
			l[running] = connect(slices.DeleteFunc(slices.Clone(running[:]), isOff)).run()
		}
		if l[running] != "" {
			return l[running]
		}
	}
	return ""
}

func isOff(m *state) bool { return m == nil }

// mustServe reports whether the promise covers a set of running members.
func mustServe(members []*state, running [len(ids)]*state, committed *history) bool {
	conf := &members[0].options.peers
	if n := len(committed.configurations); n > 0 {
		conf = &committed.configurations[n-1]
	}
	for i, m := range members {
		lists := func(c raft.Configuration) bool { _, listed := c.Peer(m.id); return listed }
		if !lists(*conf) && slices.ContainsFunc(committed.configurations, lists) && running[i] != nil {
			return false
		}
	}
	if !isQuorum(running, conf) {
		return false
	}
	// As in plain Raft, a configuration is in force as soon as it is appended. So the new voters of a
	// change in progress need their majority, too. Voters that are outdated, or whose configuration
	// can no longer be committed, don't.
	return !slices.ContainsFunc(running[:], func(m *state) bool {
		if m == nil || m.Last.Term < committed.last().Term {
			return false
		}
		return (m.Configuration.Index > committed.last().Index && !isQuorum(running, &m.Configuration)) ||
			(m.Changing != nil && !isQuorum(running, m.Changing))
	})
}

// isQuorum reports whether a majority of the voters runs and has its data.
func isQuorum(running [len(ids)]*state, conf *raft.Configuration) bool {
	return ballotbox.Agreed(conf, func(id raft.PeerID) bool {
		m := running[slices.Index(ids[:], id)]
		return m != nil && conf.Counts(id, m.Incarnation) && !m.LacksState
	})
}

// run lets members run until they serve, and returns what is wrong if they don't.
func (n network) run() (fault string) {
	served := false
	if broken := catch(func() { served = n.serves() }); broken != "" {
		return fmt.Sprintf("an assertion fails once these members run: %s\n%s", broken, n)
	}
	if !served {
		return fmt.Sprintf("liveness: these members don't all serve after %d election timeouts:\n%s",
			patience/electionTimeout, n)
	}
	return ""
}

func (n network) serves() bool {
	for i, m := range n {
		m.drawFrom(rand.NewPCG(uint64(i), 0))
		m.setHeartbeat(electionTimeout / 10) // as in production
		m.hangs, m.placed = false, raft.LogID{}
	}
	for _, m := range n {
		for len(m.writes) > 0 {
			m.completeWrite()
		}
		n.settle(m)
	}
	for elapsed := time.Duration(0); elapsed < patience; {
		// Leaders go first. Else the members whose clocks have leapt would always depose them.
		for _, leaders := range [...]bool{true, false} {
			for _, m := range n {
				if m.leads() == leaders && m.deadline() <= m.now {
					m.tick()
					n.settle(m)
				}
				if m.leads() && n.applyCommandOf(m) {
					return true
				}
			}
		}
		pause := n.pause()
		elapsed += pause
		for _, m := range n {
			m.now += pause
		}
	}
	return false
}

// applyCommandOf gives a leader a command, unless it has one, and reports whether all its members
// have applied it.
func (n network) applyCommandOf(leader *machine) bool {
	if leader.placed.Term != leader.situation.Term {
		leader.propose()
		n.settle(leader)
	}
	at := leader.placed
	if at.Index == 0 || leader.applied.Term != at.Term || leader.applied.Index < at.Index {
		return false
	}
	if leader.options.forks {
		return true // a member of another fork stays out
	}
	conf := leader.status().Configuration
	return !slices.ContainsFunc(n, func(m *machine) bool {
		_, member := conf.Peer(m.id)
		return member && m.applied.Index < at.Index
	})
}

// pause returns the time until the next timer fires.
func (n network) pause() time.Duration {
	pause := patience
	for _, m := range n {
		pause = min(pause, max(m.deadline()-m.now, time.Millisecond))
	}
	return pause
}

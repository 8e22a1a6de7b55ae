package mistakes

import (
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/policy"
	"github.com/jraft-go/jraft/raft"
)

// replacesDead is the invariant's number and title in docs/internals/INVARIANTS.md.
const replacesDead = "I82 a dead voter is replaced while another fault lasts"

var errDiskFull = errors.New("the disk is full")

// burden holds the lasting faults of a machine that keeps running.
type burden struct {
	// applyDelay is how long the state machine takes to get to a committed entry.
	applyDelay time.Duration
	// hangs is true if the state machine applies nothing.
	hangs bool
	// savesNoRecord is true if the disk has no room outside the log.
	savesNoRecord bool
}

// RunBurdened simulates a group of three voters, of which one dies while another fault lasts. The autopilot must replace that voter
// before the fault ends.
func RunBurdened(env Env) map[string]int {
	f := newFleet(env)
	// A snapshot would include entries that the state machine has not reported yet.
	f.policy.Voters, f.snapshots, f.witnesses = 3, false, f.draw.Chance(0.3)
	f.bootstrap()
	if f.witnesses {
		f.provision()
	}
	for range episodes {
		f.awaitShape()
		f.pass(4 * election)
		conf := f.awaitShape()
		leader := f.awaitLeader(0)
		followers := slices.DeleteFunc(f.shuffled(fullPeers(conf.Voters)), func(m *machine) bool { return m == leader })
		if f.draw.Chance(0.5) {
			f.count("a voter dies under full load")
			f.dieUnderLoad(followers[0], &conf)
		} else {
			f.count("a voter dies while disks are full")
			f.dieBesideFullDisks(followers[0], leader)
		}
	}
	f.awaitShape()
	return f.counts
}

// dieUnderLoad keeps all learners behind, and makes some of them hang.
func (f *fleet) dieUnderLoad(voter *machine, conf *raft.Configuration) {
	learners := f.shuffled(fullPeers(conf.Learners))
	for i, m := range learners {
		m.applyDelay, m.hangs = 8*election, i > 0 && f.draw.Chance(0.6)
	}
	f.pass(12 * election)
	f.awaitReplacement(voter)
	for _, m := range learners {
		m.burden = burden{}
		m.restart()
	}
	voter.gone = false
}

// dieBesideFullDisks fills the disks of the leader and of some other machines. The leader may restart before it has room. The dead
// voter must be able to return although all machines restart once there is room.
func (f *fleet) dieBesideFullDisks(voter, leader *machine) {
	for _, m := range f.machines {
		m.savesNoRecord = m == leader || f.draw.Chance(0.8)
	}
	f.awaitReplacement(voter)
	if f.draw.Chance(0.5) {
		leader.restart()
	}
	for _, m := range f.machines {
		m.burden = burden{}
	}
	f.pass(2 * election)
	for _, m := range f.machines {
		m.restart()
	}
	voter.gone = false
}

// awaitReplacement stops a voter, and checks that the autopilot replaces it soon after DeadAfter (invariant I82).
func (f *fleet) awaitReplacement(voter *machine) {
	voter.gone, f.quietAt = true, f.Now()+verdictDelay
	voter.stop()
	f.pass(f.policy.DeadAfter + 2*verdictDelay)
	conf := f.awaitLeader(0).member.Status().Configuration
	_, listed := conf.Peer(voter.ID)
	f.check(!listed && len(conf.Voters) == f.policy.Voters, replacesDead, "m%d is dead, and the members are %v", voter.index, conf)
	f.quietAt = f.Now() + waitLimit
}

// checkPromoted checks that a learner that hangs gets no vote, and that one that is behind gets only that of a member that is removed
// (invariant I81).
func (f *fleet) checkPromoted(s policy.Step) {
	for _, p := range s.Promote {
		m := f.machine(p.ID)
		f.check(!m.hangs, doesNoHarm, "%v, but %s hangs", s, p.ID)
		if m.applyDelay > 0 {
			f.counts["promotes a learner that is behind"]++
			f.check(len(s.Remove) > 0, doesNoHarm, "%v, but %s is behind", s, p.ID)
		}
	}
}

// reportApplied tells the member how far its state machine has got, unless a burden delays that.
func (m *machine) reportApplied() {
	switch index := m.state.Last.Index; {
	case m.hangs:
	case m.applyDelay > 0:
		m.later(m.applyDelay, func(time.Duration) { m.member.AppliedUpTo(index) })
	default:
		m.member.AppliedUpTo(index)
	}
}

package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

const givesUp = "I75 a majority that was given up stops"

// RunGivenUp simulates an operator who wrongly believes that a majority is lost, and uses ResetPeers to make the
// minority a group of its own. The majority then restarts. It may serve clients for a while, but must stop once it
// hears from the new group.
func RunGivenUp(env Env) map[string]int {
	w, conf := newGroupOfMany(env)
	all := w.shuffled(conf.Voters)
	survivors, lost := all[:len(all)/2], all[len(all)/2:]
	stopAll(lost)
	w.pass(3 * election)
	// Record a gap in test coverage: ResetPeers is never called on an older release of this library.
	w.Excuse(checkers.OlderRecovery, true)
	w.recoverOn(survivors)

	if untold := len(survivors) > 1 && w.draw.Chance(0.6); untold || w.draw.Chance(0.5) {
		w.count("the old majority serves before they meet")
		for _, m := range lost {
			m.side = 1
			m.start()
		}
		w.awaitCommitAmong(lost)
		if w.Excuse(checkers.OldMajority, untold) {
			w.count("the old majority is not told")
			w.meetUntold(survivors, lost)
			return w.counts
		}
	}
	w.calm()
	w.storm(6)
	w.calm()
	stopped := func(m *machine) bool { return m.disk.hard.Incarnation == message.GivenUpIncarnation }
	w.await(givesUp, "the old majority stops", func() bool {
		return len(slices.DeleteFunc(slices.Clone(lost), stopped)) == 0
	})

	for _, m := range lost {
		m.side = 1
		m.restart()
	}
	for range 10 {
		w.pass(election)
		w.check(!slices.ContainsFunc(lost, leads), givesUp, "the old majority leads after a restart")
	}
	w.calm()
	w.awaitCommitAmong(survivors)
	for _, m := range survivors {
		w.check(!stopped(m), givesUp, "m%d of the recovered group has stopped", m.index)
	}
	// Add back a member that ResetPeers has excluded. It must refuse to follow the new leader, which could overwrite
	// its diverged log.
	kept := lost[0]
	last := kept.member.Status().Last
	w.mustChange(message.Edit{Kind: message.EditAddLearner, Peers: []raft.Peer{kept.Peer}})
	w.pass(3 * election)
	s := kept.member.Status()
	w.check(s.GivenUp && s.Last == last, givesUp, "m%d follows the recovered group", kept.index)
	return w.counts
}

func leads(m *machine) bool { return m.member != nil && m.situation.Leader == m.ID }

// recoverOn calls ResetPeers on the survivor with the most up-to-date log, and waits until the survivors commit.
func (w *world) recoverOn(survivors []*machine) {
	var voters []raft.Peer
	chosen := survivors[0]
	for _, m := range survivors {
		voters = append(voters, m.Peer)
		if chosen.member.Status().Last.Less(m.member.Status().Last) {
			chosen = m
		}
	}
	w.forked = survivors
	chosen.input(func(now time.Duration) {
		err := chosen.member.ResetPeers(now, voters)
		w.check(err == nil, makesProgress, "m%d refuses the reset: %v", chosen.index, err)
	})
	w.awaitCommitAmong(survivors)
}

// awaitCommitAmong waits until one of these machines leads, and commits a command.
func (w *world) awaitCommitAmong(side []*machine) {
	w.await(makesProgress, "a side commits", func() bool {
		at := slices.IndexFunc(side, leads)
		if at < 0 {
			return false
		}
		command := side[at].write()
		w.RunUntil(w.Now() + heartbeat)
		_, acked := w.acked[command]
		return acked
	})
}

// meetUntold checks that the members kept by ResetPeers never follow an excluded member, even after a long time without a
// leader. The network loses the news of the recovery, so the excluded members keep electing leaders.
func (w *world) meetUntold(survivors, lost []*machine) {
	w.losesRecoveryNews = true
	w.calm()
	// Let the excluded members catch up with the term of the remaining group.
	w.pass(5 * election)
	stopAll(survivors)
	w.pass(5 * election)
	for _, m := range lost {
		m.restart()
	}
	alone := survivors[0]
	alone.start()
	for range 30 {
		w.pass(election)
		leader := alone.situation.Leader
		w.check(leader == "" || leader == alone.ID, givesUp, "m%d follows %s", alone.index, leader)
	}
	w.calm()
	w.awaitCommitAmong(survivors)
}

package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// recoveries is the state of a run in which the operator recovers each survivor of a group.
type recoveries struct {
	voters    []*machine
	survivors []*survivor
	// lastOldCommand is the highest command that a client proposed before the recoveries.
	lastOldCommand uint64
	// winner is the first leader after the recoveries, or nil. inherited has the commands of its log.
	winner    *machine
	inherited []uint64
}

// survivor is a machine that has had a forced recovery of its own.
type survivor struct {
	*machine
	// last is the last entry of its log before the recovery.
	last raft.LogID
	// joinedAt is when it has begun to run and to reach the others, or 0.
	joinedAt time.Duration
}

// RunRecoveries simulates an operator who recovers each survivor with the same voters, as users of other libraries do. The
// voters start at any time, and some only after the recovered group has taken writes.
func RunRecoveries(env Env) map[string]int {
	env.RememberCommit = env.RememberCommit || env.Seed%2 == 0
	w, _ := newGroupOfMany(env)
	w.addLearners(2 + w.draw.Pick(2))
	w.recoverEach(w.stopInTurn())
	r := w.recoveries
	early, late := w.splitVoters()
	for _, m := range early {
		w.join(m)
		if w.draw.Chance(0.5) {
			w.pass(w.draw.Between(election/10, 40*election))
		}
	}
	w.await(makesProgress, "the recovered group elects a leader", func() bool { return r.winner != nil })
	w.awaitCommitAmong(early)
	w.pass(election)

	w.joinLate(early, late)
	w.calm()
	w.awaitCommitAmong(r.voters)
	kept := w.awaitLeader(0).state.commands
	w.check(len(kept) >= len(r.inherited) && slices.Equal(kept[:len(r.inherited)], r.inherited), longestWins,
		"the group has lost the log of its first leader")
	return w.counts
}

// addLearners adds n learners, and waits until they have the log. So several members can survive the loss of a majority.
func (w *world) addLearners(n int) {
	for range n {
		m := w.newMachine()
		m.start()
		w.mustChange(message.Edit{Kind: message.EditAddLearner, Peers: []raft.Peer{m.Peer}})
		w.await(makesProgress, "a learner catches up", func() bool { return m.state.Configuration.IsLearner(m.ID) })
	}
}

// stopInTurn stops all members while clients write, so that some logs are longer than others. It returns two to five
// survivors. The other machines are gone.
func (w *world) stopInTurn() []*machine {
	conf := w.awaitWhole(0)
	all := w.shuffled(slices.Concat(conf.Voters, conf.Learners))
	for _, m := range all {
		m.stop()
		if w.draw.Chance(0.7) {
			w.pass(w.draw.Between(heartbeat, 3*election))
		}
	}
	if w.draw.Chance(0.75) {
		w.count("a majority is lost")
		for _, m := range w.shuffled(conf.Voters)[:len(conf.Voters)/2+1] {
			m.gone = true
		}
	}
	left := slices.DeleteFunc(w.shuffled(peersOf(all)), func(m *machine) bool { return m.gone })
	n := min([...]int{2, 3, 3, 4, 5}[w.draw.Pick(5)], len(left))
	for _, m := range left[n:] {
		m.gone = true
	}
	return left[:n]
}

func peersOf(machines []*machine) (peers []raft.Peer) {
	for _, m := range machines {
		peers = append(peers, m.Peer)
	}
	return peers
}

// recoverEach gives each survivor a forced recovery. The new voters are the survivors, and possibly some empty machines.
// No two of them reach each other yet.
func (w *world) recoverEach(survivors []*machine) {
	r := &recoveries{voters: slices.Clone(survivors), lastOldCommand: w.serial}
	for len(r.voters) < 2*len(survivors)-1 && w.draw.Chance(0.3) {
		m := w.newMachine()
		m.mode = w.unaskedMode()
		r.voters = append(r.voters, m)
	}
	// The history forks here. checkElected judges what becomes of the earlier commands.
	clear(w.acked)
	clear(w.applied)
	clear(w.previous)
	w.recoveries = r
	for _, m := range survivors {
		r.survivors = append(r.survivors, &survivor{machine: m, last: m.disk.stored().Last})
		m.side = 1 + m.index
		if w.draw.Chance(0.7) {
			w.recoverStopped(m, peersOf(r.voters))
		} else {
			w.recoverRunning(m, peersOf(r.voters))
		}
	}
}

// recoverStopped writes what node.Recover writes.
func (w *world) recoverStopped(m *machine, voters []raft.Peer) {
	w.count("recovers a directory")
	m.start() // only to read its configuration
	before := m.member.Status().Configuration
	m.stop()
	at := raft.LogID{
		Term:  m.disk.hard.Term + 1 + raft.Term(w.draw.Pick(core.ResetSkip)),
		Index: m.disk.stored().Last.Index + 1,
	}
	next := raft.Configuration{Voters: voters, Origin: before.Origin, Life: before.Life}
	message.NoteRecovery(&next, at)
	e, _ := raft.MakeEntry(nil, at.Term, at.Index, raft.EntryConfiguration, raft.EncodeConfiguration(next))
	m.disk.entries = append(m.disk.entries, e)
	m.disk.hard.Term, m.disk.hard.Vote = at.Term, m.ID
}

// recoverRunning calls ResetPeers on a member, which then keeps running.
func (w *world) recoverRunning(m *machine, voters []raft.Peer) {
	w.count("resets the peers")
	m.start()
	m.input(func(now time.Duration) {
		err := m.member.ResetPeers(now, voters)
		w.check(err == nil, makesProgress, "m%d refuses the reset: %v", m.index, err)
	})
	w.RunUntil(w.Now() + heartbeat)
}

// splitVoters returns the voters that start first, in their order, and the others. The survivors among the first are a
// majority, because empty machines complete none.
func (w *world) splitVoters() (early, late []*machine) {
	r := w.recoveries
	spare := len(r.survivors) - (len(r.voters)/2 + 1)
	for _, m := range w.shuffled(peersOf(r.voters)) {
		hasData := r.survivor(m) != nil
		if w.draw.Chance(0.3) || (hasData && spare == 0) {
			early = append(early, m)
			continue
		}
		late = append(late, m)
		w.count("a voter is absent")
		if hasData {
			spare--
			w.count("a survivor is late")
		}
	}
	return early, late
}

// join lets a voter run and reach the others that have joined.
func (w *world) join(m *machine) {
	m.side = 0
	m.start()
	if s := w.recoveries.survivor(m); s != nil {
		s.joinedAt = w.Now()
	}
}

// joinLate starts the remaining voters, after the recovered group has taken writes.
func (w *world) joinLate(early, late []*machine) {
	for _, m := range late {
		// A second recovery usually gives the survivor the highest term.
		if w.recoveries.survivor(m) != nil && w.draw.Chance(0.7) {
			w.recoverStopped(m, peersOf(w.recoveries.voters))
		}
	}
	switch w.draw.Pick(3) {
	case 0:
		w.count("the late voters meet a leader")
	case 1:
		w.count("the late voters meet members that have restarted")
		// Their first requests are lost, so that a late voter asks first.
		for _, m := range early {
			m.cutOff(heartbeat)
			m.restart()
		}
		w.RunUntil(w.Now() + heartbeat)
	case 2:
		w.count("the late voters meet a minority")
		stopAll(early)
		late = append(late, early[0])
	}
	w.stormy = w.draw.Chance(0.3)
	for _, m := range late {
		w.join(m)
	}
	w.pass(w.draw.Between(election, 40*election))
}

func (r *recoveries) survivor(m *machine) *survivor {
	for _, s := range r.survivors {
		if s.machine == m {
			return s
		}
	}
	return nil
}

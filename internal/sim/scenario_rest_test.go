package sim

import (
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const restIsCheap = "I99 a group costs by the write"

// playResting runs a script at the beginning of a long rest of the only group.
func playResting(t *testing.T, script func(s *site, g *Cluster)) {
	t.Helper()
	playOnHosts(t, calmHosts(1), func(s *site) {
		g := s.first()
		s.checkSparseWrites(g, 6)
		for l, n := g.leader(), 0; l.machine.Deadline()-l.clock() < 2*s.election; n++ {
			g.check(n < 40, restIsCheap, "the leader never rests")
			g.writeOne(l)
			s.elapse(s.election / 4)
			if n%4 == 0 && !l.defersRound() {
				s.elapse(s.election / 2)
			}
		}
		script(s, g)
	})
}

// writeEvery writes single commands to the leader, with a pause after each.
func (s *site) writeEvery(pause time.Duration, g *Cluster, writes int) {
	for range writes {
		g.writeOne(g.leader())
		s.elapse(pause)
	}
}

// A write takes an append, a reply and the commit index for each follower. No follower misses the
// rounds, so none asks for one.
func TestScenarioHostsDeferRoundsBetweenWrites(t *testing.T) {
	playResting(t, func(s *site, g *Cluster) {
		const writes = 30
		terms, rounds, others := s.terms(), 0, 0
		s.checkSparseWrites(g, writes)
		s.loses = func(msg *raft.Message) bool {
			switch b := msg.Body.(type) {
			case *message.Heartbeat:
				if b.Round != 0 {
					rounds++
				} else {
					others++
				}
			case *message.HeartbeatReply:
			default:
				if msg.Group != liveness.Group {
					others++
				}
			}
			return false
		}
		s.writeEvery(s.election*3/4, g, writes)
		g.check(others == 6*writes && rounds <= 2*writes/3+2, restIsCheap,
			"%d writes take %d heartbeats and %d other messages", writes, rounds, others)
		s.requireTerms(terms)
	})
}

// No later write reveals that the last one was lost, so a round must.
func TestScenarioHostsDeferRoundsAndLoseAnAppend(t *testing.T) {
	playResting(t, func(s *site, g *Cluster) {
		l, m, _ := roles(g)
		s.loses = func(msg *raft.Message) bool { return msg.To == m.ID && msg.Group != liveness.Group }
		s.writeEvery(s.election/10, g, 1)
		s.loses = nil
		s.elapse(s.election / 2)
		g.check(m.Status.Committed == l.Status.Last.Index, catchesUp, "m%d lacks the entry", m.Index)
	})
}

// The last replies are older than an election timeout when the followers' hosts seem down for a
// moment. That must not look like the loss of the quorum. The followers suspect the leader
// meanwhile, and might elect each other before it answers, so their requests to each other are
// lost.
func TestScenarioHostsDeferRoundsThroughAShortOutage(t *testing.T) {
	playResting(t, func(s *site, g *Cluster) {
		l, terms := g.leader(), s.terms()
		s.elapse(s.election * 3 / 2)
		s.loses = func(msg *raft.Message) bool {
			_, asks := msg.Body.(*message.RequestVote)
			return (msg.To == l.ID && msg.Group == liveness.Group) || (asks && msg.To != l.ID)
		}
		for _, i := range g.others(l.Index) {
			s.hosts[i].livenessLinks[l.Index].disconnect()
		}
		s.elapse(s.election / 2)
		s.loses = nil
		s.elapse(3 * s.election)
		s.requireTerms(terms)
	})
}

// A state machine hangs while the writes go on. The verdict comes as soon as it is promised.
func TestScenarioHostsDeferRoundsWithAHungStateMachine(t *testing.T) {
	playResting(t, func(s *site, g *Cluster) {
		l, m, _ := roles(g)
		m.hang()
		s.writeEvery(s.election, g, 8)
		s.elapse(s.election / 2)
		v := l.verdict()
		g.check(!v.Healthy(m.ID), truthfulVerdict, "the leader says %+v", v)
	})
}

// A follower can't ask for a comparison of the states without rounds.
func TestScenarioHostsDeferRoundsUntilAFollowerAsks(t *testing.T) {
	playResting(t, func(s *site, g *Cluster) {
		l, m, _ := roles(g)
		last := l.Status.Last
		m.levels.Verifying.After = g.history.Commit()
		m.arrived()
		s.elapse(s.election * 7 / 4)
		g.check(l.Status.Last != last, catchesUp, "the leader has not begun to compare")
	})
}

// A member that starts empty knows nobody, so its leader has to find it.
func TestScenarioHostsDeferRoundsUntilAHostIsBack(t *testing.T) {
	playResting(t, func(s *site, g *Cluster) {
		l, m, _ := roles(g)
		m.remove(never)
		s.begin(powerLoss, m)
		s.writeEvery(s.election*3/4, g, 8)
		for n := 0; l.machine.Deadline()-l.clock() < 2*s.election; n++ {
			g.check(n < 20, restIsCheap, "a dead Host keeps the leader from resting")
			s.writeEvery(s.election*3/4, g, 1)
		}
		s.repair()
		s.elapse(s.election * 3 / 2)
		g.check(m.Status.Leader == l.ID, catchesUp, "m%d has not heard its leader", m.Index)
	})
}

// The leader's last news of its successor is old, which does not mean that the successor lags.
func TestScenarioHostsDeferRoundsAndHandOver(t *testing.T) {
	playResting(t, func(s *site, g *Cluster) {
		l, m, _ := roles(g)
		s.writeEvery(s.election/10, g, 1)
		for l.machine.Deadline()-l.clock() > s.election/10 {
			s.writeEvery(s.election/20, g, 1)
		}
		s.loses = func(msg *raft.Message) bool {
			_, reply := msg.Body.(*message.HeartbeatReply)
			return reply
		}
		g.askTransfer(l, m.ID)
		s.elapse(s.election / 2)
		g.check(g.leader() == m, catchesUp, "the transfer waits for news of m%d", m.Index)
	})
}

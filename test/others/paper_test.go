package others

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// These are the rules that etcd's paper tests check, each played by a member of either library:
// what is expected of ours holds for theirs, too.

// §5.1
func TestMemberFollowsAHigherTerm(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for _, role := range []string{"follower", "candidate", "leader"} {
			s := start(t, 3, logOf(group(3)))
			switch role {
			case "candidate":
				s.campaign()
			case "leader":
				s.win()
			}
			require.Equal(t, role, s.status().role)
			term := s.status().term + 1
			s.hear("2", term, &message.AppendEntries{Prev: raft.LogID{Term: 1, Index: 1}})
			require.Equal(t, "follower", s.status().role)
			require.Equal(t, term, s.status().term)
			require.Equal(t, raft.PeerID("2"), s.status().leader)
		}
	})
}

// §5.1
func TestMessageOfAnOldTermChangesNothing(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		s := start(t, 3, logOf(group(3), 4))
		before := s.status()
		answers := s.hear("2", 3, &message.AppendEntries{
			Prev: raft.LogID{Term: 1, Index: 1}, Entries: entries(1, 3, 3), Commit: 3,
		})
		require.Equal(t, before, s.status())
		for _, m := range answers {
			require.Equal(t, raft.Term(4), m.Term, "the old leader learns of the later term")
		}
	})
}

// §5.2
func TestMemberStartsAsFollower(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		require.Equal(t, "follower", start(t, 3, logOf(group(3))).status().role)
	})
}

// §5.2
func TestLeaderSendsHeartbeats(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		s := start(t, 5, logOf(group(5)))
		s.win()
		for range 3 {
			s.sent = nil
			s.wait(heartbeatInterval)
			require.Len(t, sent[*message.Heartbeat](s.sent), 4)
		}
	})
}

// §5.2, §5.4.1
func TestElectionBeginsAfterTheTimeout(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		s := start(t, 3, logOf(group(3), 1, 2))
		for term := raft.Term(3); term < 6; term++ { // first as a follower, then as a candidate
			requests := s.campaign()
			require.Equal(t, term, s.status().term)
			require.Equal(t, "candidate", s.status().role)
			require.Equal(t, raft.PeerID("1"), s.status().vote)
			require.Len(t, requests, 2)
			for _, r := range requests {
				require.Equal(t, raft.LogID{Term: 2, Index: 3}, r.Last)
			}
		}
	})
}

// §5.2
func TestMajorityOfVotesWins(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for _, c := range []struct {
			members, granted, refused int
			wins                      bool
		}{
			{1, 0, 0, true},
			{3, 1, 0, true}, {3, 2, 0, true}, {3, 1, 1, true}, {3, 0, 0, false}, {3, 0, 2, false},
			{5, 2, 0, true}, {5, 2, 2, true}, {5, 4, 0, true},
			{5, 1, 0, false}, {5, 1, 3, false}, {5, 0, 4, false},
		} {
			s := start(t, c.members, logOf(group(c.members)))
			s.campaign()
			for i, id := range s.others()[:c.granted+c.refused] {
				s.vote(id, i >= c.refused)
			}
			require.Equal(t, c.wins, s.status().role == "leader", "%+v", c)
		}
	})
}

// §5.2
func TestMemberVotesOnceInATerm(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for _, c := range []struct {
			voted, asks raft.PeerID
			granted     bool
		}{
			{"", "2", true}, {"", "3", true}, {"2", "2", true}, {"3", "3", true},
			{"2", "3", false}, {"3", "2", false}, {"1", "2", false},
		} {
			disk := logOf(group(3))
			disk.hard = raft.HardState{Term: 5, Vote: c.voted}
			s := start(t, 3, disk)
			reply := sent[*message.RequestVoteReply](s.hear(c.asks, 5, &message.RequestVote{
				Last: raft.LogID{Term: 1, Index: 1},
			}))
			require.Equal(t, c.granted, reply[c.asks].Granted, "%+v", c)
		}
	})
}

// §5.4.1
func TestMemberVotesForUpToDateLogsOnly(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for _, c := range []struct {
			own     []raft.Term // after the first entry
			last    raft.LogID
			granted bool
		}{
			{nil, raft.LogID{Term: 1, Index: 1}, true},
			{nil, raft.LogID{Term: 1, Index: 2}, true},
			{[]raft.Term{1}, raft.LogID{Term: 1, Index: 1}, false},
			{[]raft.Term{1}, raft.LogID{Term: 2, Index: 2}, true},
			{[]raft.Term{1, 1}, raft.LogID{Term: 2, Index: 2}, true},
			{[]raft.Term{2}, raft.LogID{Term: 1, Index: 2}, false},
			{[]raft.Term{2}, raft.LogID{Term: 1, Index: 9}, false},
			{[]raft.Term{2, 2}, raft.LogID{Term: 2, Index: 2}, false},
		} {
			s := start(t, 3, logOf(group(3), c.own...))
			reply := sent[*message.RequestVoteReply](s.hear("2", 3, &message.RequestVote{Last: c.last}))
			require.Equal(t, c.granted, reply["2"].Granted, "%+v", c)
		}
	})
}

// §5.2
func TestCandidateFollowsTheWinner(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for later := range raft.Term(2) {
			s := start(t, 3, logOf(group(3)))
			s.campaign()
			term := s.status().term + later
			s.hear("3", term, &message.AppendEntries{Prev: raft.LogID{Term: 1, Index: 1}})
			require.Equal(t, "follower", s.status().role)
			require.Equal(t, term, s.status().term)
		}
	})
}

// §5.2: timeouts are drawn between one and two election timeouts, so that mostly one member of
// five campaigns before the others do.
func TestElectionTimeoutsAreRandom(t *testing.T) {
	const rounds, members = 300, 5
	for name, start := range libraries {
		t.Run(name, func(t *testing.T) {
			s := start(t, 3, logOf(group(3)))
			heard := &message.AppendEntries{Prev: raft.LogID{Term: 1, Index: 1}}
			seen, conflicts := map[time.Duration]int{}, 0
			for range rounds {
				first, same := time.Hour, 0
				for range members {
					// To follow another leader draws a new timeout.
					s.hear("2", s.status().term+1, heard)
					begin := s.now
					for s.status().role == "follower" {
						s.wait(step)
					}
					ticks := (s.now - begin) / heartbeatInterval
					seen[ticks]++
					switch {
					case ticks < first:
						first, same = ticks, 1
					case ticks == first:
						same++
					}
				}
				if same > 1 {
					conflicts++
				}
			}
			for ticks := electionTimeout / heartbeatInterval; ticks < 19; ticks++ {
				require.NotZero(t, seen[ticks], "%v", seen)
			}
			for ticks := range seen {
				require.GreaterOrEqual(t, ticks, electionTimeout/heartbeatInterval-1, "%v", seen)
				require.LessOrEqual(t, ticks, 2*electionTimeout/heartbeatInterval, "%v", seen)
			}
			require.Less(t, conflicts, rounds*3/10)
		})
	}
}

// §5.3
func TestLeaderReplicatesAndCommits(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		s := start(t, 3, logOf(group(3)))
		term := s.win()
		s.acknowledge("2", 2) // the leader's first entry
		s.acknowledge("3", 2)
		// Our leader then appends another configuration, which gives the group a life ID.
		s.member.sync(s.now)
		last := s.status().last.Index
		s.acknowledge("2", last)
		s.acknowledge("3", last)
		s.sent = nil
		s.member.propose(s.now, []byte("x"))
		s.member.sync(s.now)
		requests := sent[*message.AppendEntries](s.sent)
		require.Len(t, requests, 2)
		for _, r := range requests {
			require.Equal(t, raft.LogID{Term: term, Index: last}, r.Prev)
			require.Len(t, r.Entries, 1)
			require.Equal(t, "x", string(r.Entries[0].Data))
		}
		require.Equal(t, raft.LogID{Term: term, Index: last + 1}, s.status().last, "it is on the leader's disk")
		require.Equal(t, last, s.status().committed)
		answers := s.acknowledge("2", last+1)
		require.Equal(t, last+1, s.status().committed)
		require.Equal(t, "x", string(s.applied[len(s.applied)-1].Data))
		require.Equal(t, last+1, announced(answers)["2"], "the follower learns the commit index")
	})
}

// announced returns the commit indexes that a leader has sent.
func announced(list []raft.Message) map[raft.PeerID]raft.Index {
	commit := map[raft.PeerID]raft.Index{}
	for id, b := range sent[*message.AppendEntries](list) {
		commit[id] = b.Commit
	}
	for id, b := range sent[*message.Heartbeat](list) {
		commit[id] = max(commit[id], b.Commit)
	}
	return commit
}

// §5.3
func TestEntryIsCommittedByAMajority(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for _, c := range []struct {
			members, acknowledged int
			committed             bool
		}{
			{1, 0, true}, {3, 0, false}, {3, 1, true}, {3, 2, true},
			{5, 0, false}, {5, 1, false}, {5, 2, true}, {5, 3, true}, {5, 4, true},
		} {
			s := start(t, c.members, logOf(group(c.members)))
			s.win()
			for _, id := range s.others()[:c.acknowledged] {
				s.acknowledge(id, 2)
			}
			require.Equal(t, c.committed, s.status().committed >= 2, "%+v", c)
		}
	})
}

// §5.3, §5.4.2 (Figure 8): entries of earlier terms are committed with the first one of the
// leader's own term, and not before.
func TestOnlyEntriesOfTheOwnTermAreCounted(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for _, earlier := range [][]raft.Term{nil, {2}, {1, 2}, {1, 1, 3}} {
			s := start(t, 3, logOf(group(3), earlier...))
			s.win()
			own := raft.Index(len(earlier) + 2)
			for i := raft.Index(1); i < own; i++ {
				s.acknowledge("2", i)
				s.acknowledge("3", i)
				require.LessOrEqual(t, s.status().committed, raft.Index(1))
			}
			s.acknowledge("2", own)
			require.Equal(t, own, s.status().committed)
			for i, term := range earlier {
				e := s.applied[len(s.applied)-1-len(earlier)+i]
				require.Equal(t, raft.LogID{Term: term, Index: raft.Index(i + 2)}, e.ID())
			}
		}
	})
}

// §5.3
func TestFollowerAppliesWhatIsCommitted(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for commit := raft.Index(1); commit <= 4; commit++ {
			s := start(t, 3, logOf(group(3)))
			s.hear("2", 2, &message.AppendEntries{
				Prev: raft.LogID{Term: 1, Index: 1}, Entries: entries(1, 1, 2, 2), Commit: commit,
			})
			require.Equal(t, commit, s.status().committed)
			for i := raft.Index(2); i <= commit; i++ {
				require.Equal(t, i, s.applied[len(s.applied)-1-int(commit-i)].Index)
			}
		}
	})
}

// §5.3
func TestFollowerChecksThePrecedingEntry(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for _, c := range []struct {
			prev     raft.LogID
			accepted bool
		}{
			{raft.LogID{Term: 1, Index: 1}, true}, {raft.LogID{Term: 2, Index: 2}, true},
			{raft.LogID{Term: 1, Index: 2}, false}, {raft.LogID{Term: 3, Index: 2}, false},
			{raft.LogID{Term: 3, Index: 3}, false}, {raft.LogID{Term: 3, Index: 9}, false},
		} {
			s := start(t, 3, logOf(group(3), 2))
			reply := sent[*message.AppendEntriesReply](s.hear("2", 3, &message.AppendEntries{Prev: c.prev}))
			require.Equal(t, !c.accepted, reply["2"].Reject, "%+v", c)
			if c.accepted {
				require.Equal(t, c.prev.Index, reply["2"].Match)
			} else {
				require.Less(t, reply["2"].Hint.Index, c.prev.Index, "where to try next")
			}
		}
	})
}

// §5.3
func TestFollowerReplacesConflictingEntries(t *testing.T) {
	both(t, func(t *testing.T, start library) {
		for _, c := range []struct {
			prev      raft.LogID
			sent, log []raft.Term
		}{
			{raft.LogID{Term: 2, Index: 3}, []raft.Term{3}, []raft.Term{1, 2, 2, 3}},
			{raft.LogID{Term: 2, Index: 2}, []raft.Term{3, 4}, []raft.Term{1, 2, 3, 4}},
			{raft.LogID{Term: 1, Index: 1}, []raft.Term{2}, []raft.Term{1, 2, 2}},
			{raft.LogID{Term: 1, Index: 1}, []raft.Term{3}, []raft.Term{1, 3}},
			{raft.LogID{Term: 1, Index: 1}, nil, []raft.Term{1, 2, 2}},
		} {
			s := start(t, 3, logOf(group(3), 2, 2))
			s.hear("2", 4, &message.AppendEntries{Prev: c.prev, Entries: entries(c.prev.Index, c.sent...)})
			require.Equal(t, c.log, s.terms(), "%+v", c)
		}
	})
}

// §5.3, Figure 7: a leader brings every log of the figure into agreement with its own. Leader and
// follower run the same library, or one of each.
func TestLeaderRepairsTheLogsOfFigure7(t *testing.T) {
	figure := map[string][]raft.Term{
		"a": {1, 1, 1, 4, 4, 5, 5, 6, 6},
		"b": {1, 1, 1, 4},
		"c": {1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6},
		"d": {1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7},
		"e": {1, 1, 1, 4, 4, 4, 4},
		"f": {1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3},
	}
	for leads, startLeader := range libraries {
		for follows, startFollower := range libraries {
			for name, terms := range figure {
				t.Run(fmt.Sprintf("%s lead %s, %s", leads, follows, name), func(t *testing.T) {
					disk := logOf(group(3), 1, 1, 4, 4, 5, 5, 6, 6, 6)
					disk.hard.Term = 7 // so that it leads term 8
					leader := startLeader(t, 3, disk)
					follower := startFollower(t, 3, logOf(group(3), terms[1:]...))
					leader.win()
					leader.acknowledge("3", leader.status().last.Index)
					converse(leader, follower)
					require.Equal(t, leader.terms(), follower.terms())
				})
			}
		}
	}
}

// converse carries messages between a leader and a follower until their logs are equally long, and
// the follower knows what is committed. Each of them is "1", and takes the other one for "2".
func converse(leader, follower *stage) {
	for leader.status().last != follower.status().last ||
		leader.status().committed != follower.status().committed {
		require.Less(leader.t, leader.now, 10*electionTimeout, "the logs don't agree")
		leader.wait(step)
		toFollower := leader.sent
		leader.sent = nil
		for _, m := range toFollower {
			if m.To != "2" {
				continue
			}
			for _, reply := range follower.hear("2", m.Term, m.Body) {
				leader.member.receive(leader.now, raft.Message{
					Group: "g", From: "2", To: "1", Term: reply.Term, Body: as2(reply.Body),
				})
			}
		}
	}
}

// as2 makes a reply of member "1" one of member "2".
func as2(body raft.Body) raft.Body {
	switch b := body.(type) {
	case *message.AppendEntriesReply:
		b.Incarnation = incarnationOf("2")
	case *message.HeartbeatReply:
		b.Incarnation = incarnationOf("2")
	}
	return body
}

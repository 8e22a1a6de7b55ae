package ballotbox_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

var ids = [...]raft.PeerID{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"}

// peers returns the members whose bits are set.
func peers(set uint) (list []raft.Peer) {
	for n, id := range ids {
		if set>>n&1 == 1 {
			list = append(list, raft.Peer{ID: id})
		}
	}
	return list
}

func number(id raft.PeerID) int { return int(id[0] - 'a') }

// majority follows the definition: more than half of the list.
func majority(list []raft.Peer, has func(raft.PeerID) bool) bool {
	n := 0
	for _, p := range list {
		if has(p.ID) {
			n++
		}
	}
	return 2*n > len(list)
}

// quorum follows the definition: a majority of the voters and, while joint, one of the old voters
// (§6).
func quorum(c *raft.Configuration, has func(raft.PeerID) bool) bool {
	return majority(c.Voters, has) && (len(c.Outgoing) == 0 || majority(c.Outgoing, has))
}

// reached follows the definition: the highest value that a quorum has, tried one by one.
func reached(c *raft.Configuration, value func(raft.PeerID) uint64) (best uint64) {
	for _, p := range c.Members() {
		v := value(p.ID)
		if v > best && quorum(c, func(id raft.PeerID) bool { return value(id) >= v }) {
			best = v
		}
	}
	return best
}

func TestAgreedBySimpleMajority(t *testing.T) {
	for n := 1; n <= 9; n++ {
		// One more member than voters: a learner, whose bit must never matter.
		c := raft.Configuration{Voters: peers(1<<n - 1), Learners: peers(1 << n)}
		for set := uint(0); set < 1<<(n+1); set++ {
			has := func(id raft.PeerID) bool { return set>>number(id)&1 == 1 }
			require.Equal(t, quorum(&c, has), ballotbox.Agreed(&c, has), "%d voters, set %b", n, set)
		}
	}
}

// eachJoint calls f for every choice of voters and outgoing voters among four members. A fifth
// member is a learner.
func eachJoint(f func(c *raft.Configuration)) {
	for voters := uint(1); voters < 16; voters++ {
		for outgoing := uint(0); outgoing < 16; outgoing++ {
			f(&raft.Configuration{
				Voters: peers(voters), Outgoing: peers(outgoing), Learners: peers(1 << 4),
			})
		}
	}
}

func TestAgreedWhileJoint(t *testing.T) {
	eachJoint(func(c *raft.Configuration) {
		for set := uint(0); set < 32; set++ {
			has := func(id raft.PeerID) bool { return set>>number(id)&1 == 1 }
			require.Equal(t, quorum(c, has), ballotbox.Agreed(c, has), "%v, set %b", c, set)
		}
	})
}

func TestReachedWhileJoint(t *testing.T) {
	eachJoint(func(c *raft.Configuration) {
		for code := range 3 * 3 * 3 * 3 * 3 { // every member has 0, 1 or 2
			value := func(id raft.PeerID) uint64 {
				digit := code
				for range number(id) {
					digit /= 3
				}
				return uint64(digit % 3)
			}
			require.Equal(t, reached(c, value), ballotbox.Reached(c, value), "%v, code %d", c, code)
		}
	})
}

func TestReachedEqualsDefinition(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := raft.Configuration{
			Voters:   peers(rapid.UintRange(1, 1<<len(ids)-1).Draw(t, "voters")),
			Outgoing: peers(rapid.UintRange(0, 1<<len(ids)-1).Draw(t, "outgoing")),
		}
		values := rapid.SliceOfN(rapid.Uint64Range(0, 20), len(ids), len(ids)).Draw(t, "values")
		value := func(id raft.PeerID) uint64 { return values[number(id)] }
		require.Equal(t, reached(&c, value), ballotbox.Reached(&c, value))
	})
}

func TestNoQuorumWithoutVoters(t *testing.T) {
	var none raft.Configuration
	all := func(raft.PeerID) bool { return true }
	require.False(t, ballotbox.Agreed(&none, all))
	learners := raft.Configuration{Learners: peers(7)}
	require.False(t, ballotbox.Agreed(&learners, all))
	onlyOld := raft.Configuration{Outgoing: peers(7)}
	require.False(t, ballotbox.Agreed(&onlyOld, all))
}

func TestCountingAllocatesNothing(t *testing.T) {
	c := founded(raft.Configuration{Voters: peers(1<<9 - 1), Outgoing: peers(1<<9 - 1)})
	var box ballotbox.BallotBox
	var ballot ballotbox.Ballot
	for _, id := range ids {
		ballot.Record(first(id), true)
	}
	box.Lead(1)
	at := raft.Index(0)
	require.Zero(t, testing.AllocsPerRun(100, func() {
		at++
		box.Count(&c, func(id raft.PeerID) raft.Index { return at + raft.Index(number(id)) })
		ballot.Won(&c)
	}))
	require.NotZero(t, box.Commit())
}

// Every voter of every small configuration gives every answer (none, granted, refused), and later
// the opposite one, which must not count.
func TestBallot(t *testing.T) {
	eachJoint(func(simple *raft.Configuration) {
		c := founded(*simple)
		for code := range 3 * 3 * 3 * 3 * 3 {
			var b ballotbox.Ballot
			answers := map[raft.PeerID]int{}
			digits := code
			for _, id := range ids[:5] {
				answers[id] = digits % 3
				digits /= 3
			}
			for round := range 2 { // the second answer contradicts, and must not count
				for id, a := range answers {
					if a > 0 {
						b.Record(first(id), (a == 1) == (round == 0))
					}
				}
			}
			granted := func(id raft.PeerID) bool { return answers[id] == 1 }
			require.Equal(t, quorum(&c, granted), b.Won(&c), "%v, answers %v", &c, answers)
		}
	})
}

// first returns a voter with the listed directory.
func first(id raft.PeerID) raft.Incarnation { return raft.Incarnation{ID: id, Number: 1} }

// founded lists directories, as in a group that has had a leader.
func founded(c raft.Configuration) raft.Configuration {
	message.SetIncarnations(&c, func(raft.PeerID) uint64 { return 1 })
	return c
}

// The vote of a voter that has lost its log does not count, and does not replace the one that does.
func TestVoteOfALostLogDoesNotCount(t *testing.T) {
	c := founded(raft.Configuration{Voters: peers(7)})
	var b ballotbox.Ballot
	b.Record(first("a"), true)
	b.Record(raft.Incarnation{ID: "b", Number: 2}, true)
	b.Record(raft.Incarnation{ID: "c"}, true)
	require.False(t, b.Won(&c))
	c.Incarnations = c.Incarnations[:1] // b and c are not listed
	require.False(t, b.Won(&c))
	b.Record(first("b"), true)
	require.False(t, b.Won(&c))
	c = founded(c)
	require.True(t, b.Won(&c))
}

// In the first election nobody knows whose directory is new, so a single refusal is enough to lose.
func TestFirstElectionIsLostByOneRefusal(t *testing.T) {
	c := raft.Configuration{Voters: peers(7), Learners: peers(8)}
	var b ballotbox.Ballot
	b.Record(first("a"), true)
	b.Record(first("b"), true)
	b.Record(first("c"), false)
	require.False(t, b.Won(&c))
	b.Reset()
	b.Record(first("a"), true)
	b.Record(first("b"), true)
	require.True(t, b.Won(&c))
	require.False(t, b.Unanimous(&c))
	b.Record(raft.Incarnation{ID: "c", Number: 5}, true)
	require.True(t, b.Won(&c) && b.Unanimous(&c))
	message.SetIncarnations(&c, func(id raft.PeerID) uint64 {
		n, _ := b.Answer(id)
		return n
	})
	require.Equal(t, []raft.Incarnation{first("a"), first("b"), {ID: "c", Number: 5}}, c.Incarnations)
}

func TestBallotReset(t *testing.T) {
	c := founded(raft.Configuration{Voters: peers(1)})
	var b ballotbox.Ballot
	b.Record(first("a"), false)
	b.Record(first("a"), true)
	require.False(t, b.Won(&c), "the first answer stands")
	b.Reset()
	b.Record(first("a"), true)
	require.True(t, b.Won(&c))
	b.Reset()
	require.False(t, b.Won(&c))
}

func matching(match ...raft.Index) func(raft.PeerID) raft.Index {
	return func(id raft.PeerID) raft.Index { return match[number(id)] }
}

// This is the case of the paper's Figure 8. Entry 2 of an earlier term is on a majority, and may
// still be overwritten. It is committed only together with entry 4, which is of the leader's own
// term.
func TestFigure8(t *testing.T) {
	c := raft.Configuration{Voters: peers(1<<5 - 1)}
	var b ballotbox.BallotBox
	b.Learn(1)
	b.Lead(4)
	require.False(t, b.Count(&c, matching(4, 3, 2, 1, 1)))
	require.Equal(t, raft.Index(1), b.Commit())
	require.False(t, b.Count(&c, matching(4, 3, 3, 3, 3)), "all of an earlier term, on all members")
	require.Equal(t, raft.Index(1), b.Commit())
	require.False(t, b.OwnTermCommitted())
	require.True(t, b.Count(&c, matching(4, 4, 4, 1, 1)))
	require.Equal(t, raft.Index(4), b.Commit())
	require.True(t, b.OwnTermCommitted())
}

func TestOnlyLeadersCount(t *testing.T) {
	c := raft.Configuration{Voters: peers(7)}
	var b ballotbox.BallotBox
	require.False(t, b.Count(&c, matching(9, 9, 9)), "never led")
	b.Lead(1)
	require.True(t, b.Count(&c, matching(9, 5, 0)))
	b.Retire()
	require.False(t, b.OwnTermCommitted(), "no longer leads")
	require.False(t, b.Count(&c, matching(9, 9, 9)))
	require.Equal(t, raft.Index(5), b.Commit())
}

// A box is compared with the plain rules of the paper, at random.
func TestBox(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var b ballotbox.BallotBox
		commit, own := raft.Index(0), raft.Index(0)
		index := rapid.Map(rapid.Uint64Range(0, 12), func(u uint64) raft.Index { return raft.Index(u) })
		t.Repeat(map[string]func(*rapid.T){
			"lead": func(t *rapid.T) {
				own = commit + 1 + index.Draw(t, "beyond")
				b.Lead(own)
			},
			"retire": func(*rapid.T) {
				own = 0
				b.Retire()
			},
			"learn": func(t *rapid.T) {
				i := index.Draw(t, "index")
				require.Equal(t, i > commit, b.Learn(i))
				commit = max(commit, i)
			},
			"count": func(t *rapid.T) {
				c := raft.Configuration{
					Voters:   peers(rapid.UintRange(1, 31).Draw(t, "voters")),
					Outgoing: peers(rapid.UintRange(0, 31).Draw(t, "outgoing")),
				}
				match := rapid.SliceOfN(index, 5, 5).Draw(t, "match")
				held := raft.Index(reached(&c, func(id raft.PeerID) uint64 {
					return uint64(match[number(id)])
				}))
				rises := own != 0 && held >= own && held > commit
				require.Equal(t, rises, b.Count(&c, matching(match...)))
				if rises {
					commit = held
				}
			},
			"": func(t *rapid.T) {
				require.Equal(t, commit, b.Commit())
				require.Equal(t, own != 0 && commit >= own, b.OwnTermCommitted())
			},
		})
	})
}

func ExampleReached() {
	c := raft.Configuration{Voters: []raft.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}}
	durable := map[raft.PeerID]raft.Index{"a": 9, "b": 7, "c": 3}
	fmt.Println(ballotbox.Reached(&c, func(id raft.PeerID) raft.Index { return durable[id] }))
	// Output: 7
}

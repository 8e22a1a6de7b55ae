package health

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/observe"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// leaderOf returns the facts of member a, which leads a healthy group. Each letter is a voter.
func leaderOf(voters string) *Facts {
	lag, stream := observe.Lag{CaughtUp: true}, observe.Stream{Worked: true}
	s, seen := &core.Status{}, &core.Observations{Apply: lag, Commit: lag}
	s.Role, s.Leader, s.Configuration.Voters = core.Leader, "a", peers(voters)
	for _, p := range s.Configuration.Voters[1:] {
		s.Peers = append(s.Peers, core.PeerStatus{ID: p.ID})
		seen.Peers = append(seen.Peers, core.PeerObservations{
			Applied: 1, Log: lag, Apply: lag, Entries: stream, Forwards: stream,
		})
	}
	return &Facts{ID: "a", ElectionTimeout: time.Second, Status: s, Seen: seen, Now: time.Unix(9, 0)}
}

func peers(letters string) (list []raft.Peer) {
	for _, id := range letters {
		list = append(list, raft.Peer{ID: raft.PeerID(id)})
	}
	return list
}

func TestMemberReportsItsOwnProblems(t *testing.T) {
	for want, change := range map[string]func(*Facts){
		"has failed: EIO":    func(f *Facts) { f.Fault, f.Stopped = errors.New("EIO"), true },
		"was stopped":        func(f *Facts) { f.Stopped = true },
		"was removed":        func(f *Facts) { f.Status.Removed = true },
		"waits until the":    func(f *Facts) { f.Status = &core.Status{} },
		"no leader is known": func(f *Facts) { f.Status.Leader = "" },
		"waits for [b]":      func(f *Facts) { f.Status.Awaited = []raft.PeerID{"b"} },
		"without a vote":     func(f *Facts) { f.Status.NoVote = []raft.PeerID{"a"} },
		"first peers":        func(f *Facts) { f.Status.MismatchedPeers = []raft.PeerID{"c"} },
		"state is lost":      func(f *Facts) { f.Status.LacksState = true },
		"copies a snapshot":  func(f *Facts) { f.Status.Installing.Last.Index = 9 },
		"disk is full":       func(f *Facts) { f.Status.DiskFull = true },
		"anything: why":      func(f *Facts) { f.Status.Blocked = errors.New("why") },
		"has taken 1m0s":     func(f *Facts) { f.Seen.Writing = time.Minute },
		"has done nothing":   func(f *Facts) { f.Age = time.Minute },
		"applied nothing":    func(f *Facts) { f.Seen.Apply.Stalled = time.Minute },
		"has caught up":      func(f *Facts) { f.Seen.Apply = observe.Lag{Behind: time.Second} },
		"expires soon":       func(f *Facts) { f.CertificateExpires = f.Now.Add(time.Second) },
		"a can't reach it":   func(f *Facts) { f.Unreachable = map[raft.PeerID]error{"c": raft.ErrBusy} },
		"has expired":        func(f *Facts) { f.CertificateExpires = f.Now.Add(-time.Second) },
	} {
		f := leaderOf("abc")
		f.Status.Role, f.Status.Leader = core.Follower, "b"
		require.Zero(t, Judge(f))
		change(f)
		v := Judge(f)
		require.Len(t, v.Problems, 1, want)
		require.Contains(t, v.Problems[0].Text, want)
	}
}

func TestMemberNamesARecoveredVoterThatRefusesIt(t *testing.T) {
	f := leaderOf("abc")
	f.Status.Role, f.Status.Leader = core.PreCandidate, ""
	f.Status.Awaited, f.Status.RefusingRecovery = []raft.PeerID{"b"}, []raft.PeerID{"b"}

	problems := Judge(f).Problems

	require.Len(t, problems, 2)
	require.Contains(t, problems[1].Text, "[b] refused this member's recovery")
}

func TestMemberThatLostItsConfigurationIsNotTakenForNew(t *testing.T) {
	f := leaderOf("abc")
	f.Status = &core.Status{LacksState: true}
	problems := Judge(f).Problems
	require.Len(t, problems, 2)
	require.Contains(t, problems[0].Text+problems[1].Text, "no leader is known")
}

func TestProblemsOfAFollower(t *testing.T) {
	for _, test := range []struct {
		kind   string
		stores bool
		change func(*Facts)
	}{
		{Silent, false, func(f *Facts) { f.Status.Peers[0].LastHeard = 2 * time.Second }},
		{DiskFull, false, func(f *Facts) { f.Status.Peers[0].DiskFull = true }},
		{NoVote, false, func(f *Facts) { f.Status.Peers[0].NoVote = true }},
		{Behind, false, func(f *Facts) { f.Status.Peers[0].Snapshot.Last.Index = 9 }},
		{Unreachable, false, func(f *Facts) { f.Unreachable = map[raft.PeerID]error{"b": raft.ErrBusy} }},
		{Unreachable, false, func(f *Facts) { f.Seen.Peers[0].Entries.Quiet = time.Minute }},
		{Unreachable, true, func(f *Facts) { f.Seen.Peers[0].Forwards.Quiet = time.Minute }},
		{Behind, true, func(f *Facts) { f.Seen.Peers[0].Log.Behind = time.Minute }},
		{Behind, true, func(f *Facts) { f.Seen.Peers[0].Apply.Behind = time.Minute }},
		{Stalled, true, func(f *Facts) { f.Seen.Peers[0].Apply.Stalled = time.Minute }},
	} {
		for _, voters := range []string{"ab", "abc"} {
			f := leaderOf(voters)
			test.change(f)
			v := Judge(f)
			require.Equal(t, Finding{"b", test.kind, v.Problems[0].Text}, v.Problems[0])
			require.Equal(t, test.stores || voters == "abc", v.CanCommit, v)
			require.Zero(t, v.Spare, v)
		}
	}
}

func TestCanCommitDependsOnHowLongEntriesWait(t *testing.T) {
	for name, test := range map[string]struct {
		// The leader appends a backlog of entries at once. Then it appends and commits perSecond entries each second.
		backlog, perSecond raft.Index
		canCommit          bool
	}{
		"short backlog": {backlog: 40, perSecond: 10, canCommit: true},
		"long backlog":  {backlog: 60, perSecond: 10},
		"no progress":   {backlog: 1},
	} {
		t.Run(name, func(t *testing.T) {
			f, log := leaderOf("abc"), observe.Log{Last: 1, Commit: 1, Current: true}
			var self observe.Self
			var now time.Duration
			nextVerdict := func() Verdict {
				now += time.Second
				self.In(1).Lead(now, log.Commit, log)
				f.Seen.Apply, f.Seen.Commit = self.Lags(1)
				return Judge(f)
			}
			require.True(t, nextVerdict().CanCommit)

			log.Last += test.backlog
			for second := range 4 * Patience {
				log.Last += test.perSecond
				log.Commit += test.perSecond
				require.Equal(t, test.canCommit || second < Patience, nextVerdict().CanCommit, "after %d s", second)
			}

			log.Commit = log.Last
			require.Equal(t, Verdict{Leads: true, CanCommit: true, Spare: 1}, nextVerdict())
		})
	}
}

func TestSpareVoterCount(t *testing.T) {
	for voters, want := range map[string]int{"a": 0, "ab": 0, "abc": 1, "abcd": 1, "abcde": 2} {
		require.Equal(t, Verdict{Leads: true, CanCommit: true, Spare: want}, Judge(leaderOf(voters)))
	}
	for name, change := range map[string]func(*raft.Configuration){
		"learners": func(c *raft.Configuration) { c.Voters, c.Learners = peers("abc"), peers("de") },
		"joint":    func(c *raft.Configuration) { c.Outgoing = peers("abc") },
		"two may lead": func(c *raft.Configuration) {
			for i := 2; i < 5; i++ {
				c.Voters[i].Priority = raft.NeverLeader
			}
		},
	} {
		f := leaderOf("abcde")
		change(&f.Status.Configuration)
		require.Equal(t, 1, Judge(f).Spare, name)
	}
}

func TestUnknownProgressDoesNotCountAsHealthy(t *testing.T) {
	f := leaderOf("abc")
	f.Seen.Peers[0] = core.PeerObservations{}
	require.Equal(t, Verdict{Leads: true, CanCommit: true, Unconfirmed: []raft.PeerID{"b"}}, Judge(f))
}

func TestWarningsDoNotReduceSpareVoters(t *testing.T) {
	f := leaderOf("abc")
	b := &f.Seen.Peers[0]
	b.Applied, b.Apply, b.Forwards = 0, observe.Lag{}, observe.Stream{Quiet: time.Hour}
	f.Seen.Skew, f.Seen.TimeAhead = -time.Minute, time.Hour
	v := Judge(f)
	require.Equal(t, Verdict{Leads: true, CanCommit: true, Spare: 1, Warnings: v.Warnings}, v)
	for i, want := range []string{"is 1m0s behind", "ask it directly", "is 1h0m0s ahead"} {
		require.Contains(t, v.Warnings[i].Text, want)
	}
}

// withWitness returns the facts of a, which leads b and the witness w. The limit is 4 MiB.
func withWitness(keeps int64) *Facts {
	f := leaderOf("abw")
	f.Status.Configuration.Voters[2].Priority = raft.Witness
	f.Status.Peers[1].Witness = message.WitnessLog{Bytes: keeps, Limit: 4 << 20}
	return f
}

func TestWitnessFillsUp(t *testing.T) {
	require.Equal(t, Verdict{Leads: true, CanCommit: true, Spare: 1}, Judge(withWitness(1<<20-1)))

	f := withWitness(1 << 20)
	f.Status.Peers[0].LastHeard = time.Minute
	v := Judge(f)
	require.True(t, v.CanCommit)
	require.Zero(t, v.Spare)
	require.Equal(t, []Finding{{"w", WitnessHigh, v.Warnings[0].Text}}, v.Warnings)
	require.Contains(t, v.Warnings[0].Text, "keeps 1.0 MiB of entries for b, and at 4.0 MiB")

	f.Status.Peers[1].Witness.Bytes = 4 << 20
	v = Judge(f)
	require.False(t, v.CanCommit)
	require.Equal(t, Finding{"w", WitnessFull, v.Problems[1].Text}, v.Problems[1])
	require.True(t, v.Healthy("w"), "it is b that has to be replaced")
}

func TestSilentWitnessStopsNoCommands(t *testing.T) {
	f := withWitness(4 << 20)
	f.Status.Peers[1].LastHeard = time.Second
	require.True(t, Judge(f).CanCommit)
}

func TestWitnessThatLeadsCommitsNoCommands(t *testing.T) {
	f := leaderOf("abc")
	f.Status.Configuration.Voters[0].Priority, f.Status.Witness.Limit = raft.Witness, 4<<20
	v := Judge(f)
	require.Equal(t, Verdict{Leads: true, Problems: v.Problems}, v)
	require.Contains(t, v.Problems[0].Text, "the leader is a witness")
}

func TestMemberOfTheWrongKindIsNoSpare(t *testing.T) {
	f := withWitness(0)
	f.Status.Peers[0].Misfit, f.Status.Peers[0].Hindrance = true, "it runs as a witness"
	require.Equal(t, Verdict{Leads: true, CanCommit: true,
		Problems: []Finding{{"b", WrongKind, "it runs as a witness"}}}, Judge(f))
}

func TestVoterThatStaysOutIsNoSpare(t *testing.T) {
	f := leaderOf("abc")
	require.Equal(t, 1, Judge(f).Spare)

	f.Status.Peers[1].Contradicts = true

	v := Judge(f)
	require.Zero(t, v.Spare)
	require.False(t, v.Healthy("c"))
	require.Empty(t, v.Unconfirmed, "callers wait for an unconfirmed member, and this one will never work")
}

func TestVoterMayHaveMissedARecoveryInsteadOfLosingItsLog(t *testing.T) {
	f := leaderOf("abc")
	f.Status.Peers[1].NoVote = true
	require.Contains(t, Judge(f).Problems[0].Text, "it has lost its log, and has no vote")

	f.Status.Configuration.Recovery = raft.LogID{Term: 9, Index: 5}
	require.Contains(t, Judge(f).Problems[0].Text, "it has lost its log or missed the recovery")
}

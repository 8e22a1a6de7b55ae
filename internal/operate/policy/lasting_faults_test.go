package policy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// faultyGroup is a group whose members have lasting faults. Its leader is the first voter, and every change succeeds at once.
type faultyGroup struct {
	policy Policy
	conf   raft.Configuration
	// faults has the kind of each member's problem, or "" for a healthy member.
	faults     map[raft.PeerID]string
	applicants []raft.Peer
	leaving    raft.PeerID

	// fullFor counts the rounds in a row in which the group has committed commands without each full voter.
	fullFor map[raft.PeerID]time.Duration
	// vacancies counts the dead voters that were removed without a successor.
	vacancies int
}

// drawFaultyGroup draws a group that either has full disks, or is saturated, so that its learners stay behind.
func drawFaultyGroup(r *rand.Rand) *faultyGroup {
	f := &faultyGroup{faults: map[raft.PeerID]string{}, fullFor: map[raft.PeerID]time.Duration{}}
	f.policy = Policy{Voters: 3 + 2*r.IntN(2), StableAfter: 2 * time.Second, UnfitAfter: 3 * time.Second}
	if r.IntN(4) > 0 {
		f.policy.DeadAfter = 6 * time.Second
	}
	isSaturated := r.IntN(2) == 0
	for i := range f.policy.Voters - r.IntN(2)*r.IntN(2) {
		p := raft.Peer{ID: raft.PeerID(fmt.Sprint("v", i)), Addr: fmt.Sprint("host", i)}
		f.conf.Voters = append(f.conf.Voters, p)
		if !isSaturated && r.IntN(4) > 0 {
			f.faults[p.ID] = health.DiskFull
		}
	}
	newcomer, last := raft.Peer{ID: "new", Addr: "new"}, f.conf.Voters[len(f.conf.Voters)-1]
	switch {
	case len(f.conf.Voters) < f.policy.Voters:
		// An operator has removed a voter.
	case r.IntN(3) > 0:
		f.faults[last.ID] = health.Silent
		if r.IntN(2) == 0 {
			newcomer.Addr = last.Addr
		}
	case r.IntN(2) == 0:
		f.leaving = last.ID
	}
	if r.IntN(4) > 0 {
		f.applicants = []raft.Peer{newcomer}
	}
	if isSaturated {
		f.faults[newcomer.ID] = health.Behind
	}
	return f
}

// spare returns how many more voters can fail, if those with the given problems have failed already.
func (f *faultyGroup) spare(failed ...string) int {
	voters := f.conf.Voters
	return (len(voters)-1)/2 - len(filter(voters, func(p raft.Peer) bool { return slices.Contains(failed, f.faults[p.ID]) }))
}

func (f *faultyGroup) look() *Look {
	l := &Look{ID: f.conf.Voters[0].ID, Term: 1, Configuration: f.conf}
	l.Verdict.Leads, l.Verdict.CanCommit = true, f.spare(health.Silent, health.DiskFull) >= 0
	for _, p := range f.conf.Members() {
		l.Replicating = append(l.Replicating, p.ID)
		if kind := f.faults[p.ID]; kind != "" {
			l.Verdict.Problems = append(l.Verdict.Problems, health.Finding{Member: p.ID, Kind: kind})
		}
		f.fullFor[p.ID] += time.Second
		if !l.Verdict.CanCommit {
			f.fullFor[p.ID] = 0
		}
	}
	return l
}

// apply makes a change, and checks that it does no harm (invariant I81).
func (f *faultyGroup) apply(t *testing.T, s Step) {
	before := f.spare(health.Silent)
	canCommit := f.spare(health.Silent, health.DiskFull) >= 0
	for _, p := range s.Demote {
		if f.faults[p.ID] == health.DiskFull {
			require.GreaterOrEqual(t, f.fullFor[p.ID], f.policy.UnfitAfter, "%v, but the group has not gone on without %s", s, p.ID)
		}
	}
	for _, p := range s.Remove {
		if f.faults[p.ID] == health.Silent && f.conf.IsVoter(p.ID) {
			f.vacancies++
		}
	}
	for _, p := range s.Promote {
		if f.faults[p.ID] == health.Behind {
			require.Positive(t, f.vacancies, "%v, but %s is behind, and no voter is dead", s, p.ID)
		}
		f.vacancies = max(f.vacancies-1, 0)
	}
	isUntouched := func(p raft.Peer) bool { return !slices.Contains(s.Peers(), p) }
	f.conf.Voters = slices.Concat(filter(f.conf.Voters, isUntouched), s.Promote)
	f.conf.Learners = slices.Concat(filter(f.conf.Learners, isUntouched), s.Add, s.Demote)
	f.applicants = filter(f.applicants, isUntouched)
	require.True(t, canCommit || f.spare(health.Silent) >= before, "%v gives up a voter that the group needs for its elections", s)
}

func TestPlansUnderLastingFaults(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := drawFaultyGroup(rand.New(rand.NewPCG(seed, 0)))
			t.Logf("%+v\nreplay: go test ./internal/operate/policy -run '%s$'", *f, t.Name())
			owesReplacement := f.policy.DeadAfter > 0 && f.spare(health.Silent) < f.spare() && len(f.applicants) > 0
			w := Watch{Interval: time.Second}
			for range 30 {
				g, ok := w.See(f.look())
				if !ok {
					continue
				}
				g.Applicants = f.applicants
				for i := range g.Members {
					g.Members[i].Leaving = g.Members[i].ID == f.leaving
				}
				s := f.policy.Plan(&g)
				f.apply(t, s)
				w.Tried(s)
			}
			if !owesReplacement {
				return
			}
			// Invariant I82. A group of five may settle for three voters.
			require.Equal(t, f.spare(), f.spare(health.Silent), "a dead voter keeps its vote: %v", f.conf)
			require.GreaterOrEqual(t, len(f.conf.Voters), fewestVoters, "the vote of a dead voter is not filled: %v", f.conf)
		})
	}
}

func TestNewLeaderFillsTheVoteOfADeadVoterUnderLoad(t *testing.T) {
	t.Skip("known fault: a new leader can't tell a dead voter that was removed from one that an operator has removed")
	f := &faultyGroup{faults: map[raft.PeerID]string{"new": health.Behind}, fullFor: map[raft.PeerID]time.Duration{}, vacancies: 1}
	f.policy = Policy{Voters: 3, StableAfter: 2 * time.Second, UnfitAfter: 3 * time.Second, DeadAfter: 6 * time.Second}
	f.conf.Voters = []raft.Peer{{ID: "v0", Addr: "host0"}, {ID: "v1", Addr: "host1"}}
	f.conf.Learners = []raft.Peer{{ID: "new", Addr: "host2"}}

	w := Watch{Interval: time.Second}
	for range 30 {
		if g, ok := w.See(f.look()); ok {
			f.apply(t, f.policy.Plan(&g))
		}
	}

	require.Len(t, f.conf.Voters, 3)
}

package autopilot_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// awaitAddrs waits until the configuration of a machine has the addresses at which all are now.
func (s *site) awaitAddrs(at rune) {
	s.Helper()
	require.Eventually(s, func() bool {
		c := s.pilots[at-'0'].Node().Status().Configuration
		return !slices.ContainsFunc(c.Members(), func(p raft.Peer) bool {
			return p.Addr != s.addr(rune(p.ID[0]))
		})
	}, time.Minute, time.Second)
}

func TestMembersServeAtNewAddresses(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		machines, moves string // pairs of an id and the digit of its new address
		lost            string
	}{
		"one follower":          {"012", "28", ""},
		"two of three":          {"012", "1829", ""},
		"all":                   {"0123", "06172839", ""},
		"at each other's":       {"012", "011220", ""},
		"one, and one is lost":  {"012", "18", "2"},
		"the only voter":        {"01", "0819", ""},
		"the only voter, alone": {"01", "08", ""},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.useName(c.machines)
				s.DeadAfter = 0
				if len(c.machines) < 3 {
					s.Expect = 1
				}
				s.start(c.machines)
				s.await(c.machines[:s.Expect], c.machines[s.Expect:])
				s.stop(c.lost)
				movers := ""
				for move := range slices.Chunk([]rune(c.moves), 2) {
					s.stop(string(move[0]))
					s.moved[move[0]], movers = "m"+string(move[1])+":1", movers+string(move[0])
				}
				s.useName(c.machines)
				s.start(movers)
				s.write('1')
				s.awaitAddrs('0')
			})
		})
	}
}

// Machine 0 stays dead, and the new machine 3 gets the former address of a member that has moved.
func TestDeadVoterIsReplacedAfterAddressesHaveShifted(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		witnesses string
		moved     map[rune]string
	}{
		"the leader":               {"", map[rune]string{'1': "m0:1", '3': "m1:1"}},
		"the leader, by a witness": {"2", map[rune]string{'1': "m0:1", '3': "m1:1"}},
		"the witness":              {"2", map[rune]string{'2': "m0:1", '3': "m2:1"}},
		"the leader and witness":   {"2", map[rune]string{'1': "m0:1", '2': "m1:1", '3': "m2:1"}},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.witnesses = c.witnesses
				s.start("012")
				s.await("012", "")
				s.stop("012")
				s.moved = c.moved
				s.start("12")
				s.lead('1')
				s.start("3")
				s.await("123", "")
				s.awaitAddrs('1')
				s.write('3')
			})
		})
	}
}

func TestVotersFindEachOtherThroughANonVotingSeed(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.Seeds = []string{"m3:1"}
		s.start("0123")
		s.await("012", "3")
		s.stop("012")
		s.moved = map[rune]string{'0': "x0:1", '1': "x1:1", '2': "x2:1"}
		s.start("012")
		s.write('3')
		s.awaitAddrs('3')
	})
}

// clone starts a copy of the directory of machine 2 at another address. The original is stopped.
func (s *site) clone() *site {
	s.stop("2")
	copied := s.neighbor()
	require.NoError(s, os.CopyFS(filepath.Join(copied.dir, "2"), os.DirFS(filepath.Join(s.dir, "2"))))
	return copied
}

// split lets machine 0 reach only the copy, and returns on how many sides a write succeeds.
func (s *site) split() (sides int) {
	s.network.Partition([]string{"m0:1", "x2:1"}, []string{"m1:1", "m2:1"})
	time.Sleep(20 * time.Second)
	for _, p := range s.pilots[:2] {
		ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
		if _, err := p.Node().Apply(ctx, []byte("x")); err == nil {
			sides++
		}
		cancel()
	}
	return sides
}

func TestCopyBesideTheOriginalNeverCounts(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter = 0
		s.start("012")
		s.await("012", "")
		copied := s.clone()
		s.start("2")
		s.await("012", "")
		s.lead('0')
		copied.start("2")
		time.Sleep(5 * time.Second)
		copied.stop("2")
		copied.start("2") // it remembers
		require.Equal(s, 1, s.split())
		require.Contains(s, copied.pilots[2].Doing(), "this directory is a copy")
	})
}

func TestOriginalNoLongerCountsAfterItsCopyHasMovedIn(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter = 0
		s.start("012")
		s.await("012", "")
		s.lead('0')
		s.clone().start("2")
		time.Sleep(10 * time.Second)
		s.start("2")
		time.Sleep(10 * time.Second)
		require.Equal(s, 1, s.split())
	})
}

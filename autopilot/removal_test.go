package autopilot_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func (s *site) change(at rune, c node.Change) {
	s.Helper()
	_, err := s.pilots[at-'0'].Node().ChangePeers(s.Context(), c)
	require.NoError(s, err)
}

func (s *site) lead(id rune) {
	s.Helper()
	_, err := s.pilots[id-'0'].Node().TransferLeadership(s.Context(), raft.PeerID(id))
	require.NoError(s, err)
}

func TestDoingIsClearedAfterARemoval(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.start("0123")
		s.await("012", "3")
		s.lead('0')
		s.stop("3")
		for !strings.Contains(s.pilots[0].Doing(), "learner 3 is silent, and is removed after") {
			require.Len(s, s.pilots[0].Node().Status().Configuration.Learners, 1)
			time.Sleep(100 * time.Millisecond)
		}
		s.change('0', node.Remove("3"))
		require.Empty(s, s.pilots[0].Doing())
	})
}

func TestRemovalByAnOperatorLasts(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		id     string
		before func(*site)
	}{
		"a learner":  {"3", func(*site) {}},
		"a follower": {"2", func(*site) {}},
		"the leader": {"2", func(s *site) { s.lead('2') }},
		"a member that is cut off": {"3", func(s *site) {
			s.network.Partition([]string{"m3:1"}, []string{"m0:1", "m1:1", "m2:1"})
		}},
		"a member that was dead before": {"3", func(s *site) {
			s.stop("3")
			s.await("012", "")
			s.start("3")
			s.await("012", "3")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.start("0123")
				s.await("012", "3")
				s.lead('0')
				c.before(s)
				s.change('0', node.Remove(raft.PeerID(c.id)))
				s.network.Heal()
				rest := strings.Replace("0123", c.id, "", 1)
				time.Sleep(10 * time.Second)
				s.await(rest, "")

				s.stop("0123")
				s.start("0123")
				time.Sleep(10 * time.Second)
				s.await(rest, "")
				require.Contains(s, s.pilots[c.id[0]-'0'].Doing(), "does not rejoin by itself")

				if c.id == "2" {
					s.wipe("2")
					s.start("2")
				} else {
					s.change('0', node.AddLearner(raft.Peer{ID: "3", Addr: "m3:1"}))
				}
				s.await("012", "3")
			})
		})
	}
}

func TestDeadMemberReturnsAfterAllVotersWereReplaced(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.useName("012")
		s.start("012")
		s.await("012", "")
		for _, turn := range [][3]string{{"3", "0", "123"}, {"4", "1", "234"}, {"5", "2", "345"}} {
			s.useName(turn[2])
			s.start(turn[0])
			s.stop(turn[1])
			s.await(turn[2], "")
		}
		s.start("0")
		s.await("034", "5")
	})
}

// The leader is lost before any follower has asked it which members it has removed.
func TestDeadMemberReturnsAfterItsRemoverIsLost(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.start("0123")
		s.await("012", "3")
		s.lead('0')
		time.Sleep(time.Second)
		s.stop("3")
		for s.members('1') != "012" {
			time.Sleep(time.Millisecond)
		}
		s.network.Partition([]string{"m0:1"}, []string{"m1:1", "m2:1", "m3:1"})
		s.stop("0")
		s.start("3")
		s.await("123", "")
	})
}

package node_test

import (
	"bytes"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// site is a group in virtual time, with default timeouts, and what its operator can do to it.
type site struct {
	*cluster
	log       logBuffer
	bootstrap node.BootstrapMode
	strict    bool
}

// onSite runs a test on a group that has applied the command "old".
func onSite(t *testing.T, size int, test func(*testing.T, *site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &site{}
		s.cluster = newCluster(t, size, func(o *node.Options) {
			o.ElectionTimeout, o.Bootstrap, o.StrictMembership = time.Second, s.bootstrap, s.strict
			o.Logger = slog.New(slog.NewTextHandler(&s.log, nil))
			for _, p := range o.Peers {
				if p.ID == o.ID && s.cluster != nil {
					tr := s.net.Transport(p.Addr)
					o.Transport = tr
					t.Cleanup(func() { _ = tr.Close() })
				}
			}
		})
		s.put("n1", "old")
		s.converge()
		test(t, s)
	})
}

func (s *site) put(id raft.PeerID, command string) {
	s.t.Helper()
	_, err := s.nodes[id].Apply(within(s.t, 30*time.Second), []byte(command))
	require.NoError(s.t, err)
}

// refuses returns why a member takes no command.
func (s *site) refuses(id raft.PeerID) string {
	s.t.Helper()
	_, err := s.nodes[id].Apply(within(s.t, 15*time.Second), []byte("refused"))
	require.Error(s.t, err)
	require.Equal(s.t, raft.NotAppended, raft.OutcomeOf(err))
	return err.Error()
}

// powerCut stops all members, so that none hands over.
func (s *site) powerCut() {
	s.net.Partition([]string{"n1:1"}, []string{"n2:1"})
	for id := range s.nodes {
		s.stop(id)
	}
	s.net.Heal()
}

func (s *site) startEmpty(ids ...raft.PeerID) {
	for _, id := range ids {
		if s.nodes[id] != nil {
			s.stop(id)
		}
		s.dirs[id] = s.t.TempDir()
		s.start(id)
	}
}

func (s *site) takeBackup() []byte {
	var b bytes.Buffer
	_, err := s.leader().Backup(within(s.t, time.Minute), &b)
	require.NoError(s.t, err)
	return b.Bytes()
}

func (s *site) startImported(backup []byte, ids ...raft.PeerID) {
	for _, id := range ids {
		s.dirs[id] = s.t.TempDir()
		_, err := node.Import(s.options(id), bytes.NewReader(backup))
		require.NoError(s.t, err)
		s.start(id)
	}
}

func TestOneImportedMemberErasesNothing(t *testing.T) {
	slow.Test(t)
	onSite(t, 3, func(t *testing.T, s *site) {
		backup := s.takeBackup()
		s.put("n1", "later")
		s.powerCut()
		s.startImported(backup, "n3")
		s.start("n1")
		require.Contains(t, s.refuses("n3"), "another group of the same name")
		s.start("n2")
		s.put("n1", "new")
		require.Equal(t, []raft.PeerID{"n3"}, s.nodes["n1"].Status().MismatchedPeers)

		s.startEmpty("n3")
		require.Equal(t, []string{"old", "later", "new"}, s.converge())
		time.Sleep(10 * time.Second)
		for _, n := range s.nodes {
			require.Empty(t, n.Status().MismatchedPeers)
		}
	})
}

func TestImportBeginsAnotherLifeThatOthersCanJoin(t *testing.T) {
	slow.Test(t)
	onSite(t, 3, func(t *testing.T, s *site) {
		backup, old := s.takeBackup(), s.leader().Status().Configuration.Life
		s.powerCut()
		s.startImported(backup, "n1", "n2")
		s.put("n1", "new")
		require.NotContains(t, []uint64{0, old}, s.leader().Status().Configuration.Life)
		s.start("n3")
		s.refuses("n3")

		s.startEmpty("n3") // it installs the imported snapshot
		require.Equal(t, []string{"old", "new"}, s.converge())
	})
}

func TestMemberOfAnEarlierLifeKeepsItsData(t *testing.T) {
	slow.Test(t)
	onSite(t, 3, func(t *testing.T, s *site) {
		s.powerCut()
		s.startEmpty("n1", "n2")
		s.put("n1", "new")
		s.start("n3")
		s.refuses("n3")
		require.Equal(t, []raft.PeerID{"n3"}, s.leader().Status().MismatchedPeers)
		require.GreaterOrEqual(t, s.log.count("Both sides keep their data"), 2)

		s.powerCut()
		_, err := node.Recover(s.dirs["n3"], s.peers[2:])
		require.NoError(t, err)
		s.start("n3")
		require.Equal(t, []string{"old"}, s.converge())
	})
}

func TestMemberBootstrappedAloneStopsWhenItMeetsItsOldGroup(t *testing.T) {
	slow.Test(t)
	onSite(t, 1, func(t *testing.T, s *site) {
		s.startEmpty("n2", "n3")
		s.changed(s.leader(), node.Add(peer(2), peer(3)))
		s.net.Partition([]string{"n1:1"})
		s.startEmpty("n1")
		s.put("n1", "astray")
		s.net.Heal()
		time.Sleep(3 * time.Second)
		require.Contains(t, s.refuses("n1"), "has stopped serving")

		s.net.Partition([]string{"n1:1"})
		s.stop("n1")
		s.start("n1")
		require.Contains(t, s.refuses("n1"), "has stopped serving", "also after a restart")

		s.bootstrap = node.BootstrapNever
		s.startEmpty("n1")
		require.Contains(t, s.refuses("n1"), "BootstrapNever")
		s.net.Heal()
		require.Equal(t, []string{"old"}, s.converge())
	})
}

func TestBootstrapNeverWaitsForAMemberThatBootstraps(t *testing.T) {
	slow.Test(t)
	onSite(t, 3, func(t *testing.T, s *site) {
		s.powerCut()
		s.bootstrap = node.BootstrapNever
		s.startEmpty("n1", "n2", "n3")
		require.Contains(t, s.refuses("n1"), "BootstrapNever")

		s.stop("n1")
		s.stop("n3")
		s.bootstrap = node.BootstrapIfEmpty
		s.start("n1")
		time.Sleep(20 * time.Second)
		require.Contains(t, s.refuses("n1"), "this election needs all of them")

		s.bootstrap = node.BootstrapNever
		s.start("n3")
		s.put("n2", "new")
		require.Equal(t, []string{"new"}, s.converge())

		s.bootstrap = node.BootstrapNever + 1
		o := s.options("n1")
		require.ErrorContains(t, o.Validate(), "Options.Bootstrap is 3")
	})
}

func TestUnlistedMemberIsToldHowToJoin(t *testing.T) {
	slow.Test(t)
	onSite(t, 1, func(t *testing.T, s *site) {
		const advice = "if this member is new, add it to its group"
		for _, s.bootstrap = range []node.BootstrapMode{node.BootstrapIfEmpty, node.BootstrapNever} {
			s.startEmpty("n2")
			require.Contains(t, s.refuses("n2"), advice)
		}
		require.Equal(t, 1, s.log.count("check its volume; "+advice))
		require.Zero(t, s.log.count("BootstrapIfEmpty"))
	})
}

func TestAddingMemberOfAnotherGroupNamesTheCause(t *testing.T) {
	slow.Test(t)
	onSite(t, 1, func(t *testing.T, s *site) {
		s.dirs["n2"] = t.TempDir()
		o := s.options("n2")
		o.Peers = []raft.Peer{peer(2)}
		other, err := node.Start(o)
		require.NoError(t, err)
		defer func() { require.NoError(t, other.Stop(t.Context())) }()
		_, err = other.Apply(within(t, time.Minute), []byte("other"))
		require.NoError(t, err)

		_, err = s.leader().ChangePeers(within(t, time.Minute), node.Add(peer(2)))
		require.ErrorIs(t, err, raft.ErrCatchUp)
		require.ErrorContains(t, err, "it belongs to another group of the same name")
	})
}

func TestMoveThatWouldCostTheQuorumIsRefused(t *testing.T) {
	slow.Test(t)
	onSite(t, 3, func(t *testing.T, s *site) {
		refused := func(changes ...node.Change) {
			t.Helper()
			_, err := s.leader().ChangePeers(within(t, time.Minute), changes...)
			require.ErrorIs(t, err, raft.ErrBadConfiguration)
			require.ErrorContains(t, err, "there would be no quorum")
			s.put("n1", "served")
		}
		refused(node.SetAddr("n2", "typo:1"), node.SetAddr("n3", "typo:2"))
		refused(node.SetAddr("n1", "n2:1"), node.SetAddr("n2", "n1:1"))
		refused(node.Remove("n3"), node.SetAddr("n2", "typo:1"))
		s.stop("n3")
		refused(node.SetAddr("n1", "new:1"))
		refused(node.SetAddr("n2", "new:1"))
		s.changed(s.leader(), node.SetAddr("n3", "new:1"))
	})
}

func TestMembersFindEachOtherAtOtherAddresses(t *testing.T) {
	slow.Test(t)
	onSite(t, 3, func(t *testing.T, s *site) {
		for round, addrs := range [][]string{{"a:1", "b:1", "c:1"}, {"b:1", "c:1", "a:1"}} {
			s.powerCut()
			s.peers = slices.Clone(s.peers)
			var moves []node.Change
			for i, addr := range addrs {
				s.peers[i].Addr = addr
				moves = append(moves, node.SetAddr(s.peers[i].ID, addr))
			}
			for _, p := range s.peers {
				s.start(p.ID)
			}
			s.put("n2", "moved")
			require.Len(t, s.converge(), 2+round)
			require.Positive(t, s.log.count("store the new ones with SetAddr"))
			s.changed(s.leader(), moves...)
		}
	})
}

// replaceAllBut3 replaces the voters n1 and n2 while n3 is down, and switches them off.
func (s *site) replaceAllBut3() {
	s.stop("n3")
	s.startEmpty("n4", "n5")
	s.changed(s.leader(), node.Add(peer(4), peer(5)), node.Remove("n1"), node.Remove("n2"))
	s.stop("n1")
	s.stop("n2")
}

func TestVoterThatKnowsNoPresentVoterFollowsWithAWarning(t *testing.T) {
	slow.Test(t)
	onSite(t, 3, func(t *testing.T, s *site) {
		s.replaceAllBut3()
		s.start("n3")
		s.put("n3", "new")
		require.Equal(t, []string{"old", "new"}, s.converge())
		require.Equal(t, 1, s.log.count("accepts a peer as a voter on its own word"))
	})
}

func TestStrictVoterThatKnowsNoPresentVoterBelievesNewPeers(t *testing.T) {
	slow.Test(t)
	onSite(t, 3, func(t *testing.T, s *site) {
		s.replaceAllBut3()
		s.strict = true
		s.start("n3")
		require.Contains(t, s.refuses("n3"), "today's voters in Options.Peers")

		s.stop("n3")
		s.peers = []raft.Peer{peer(3), peer(4), peer(5)}
		s.start("n3")
		require.Equal(t, []string{"old"}, s.converge())
	})
}

package node_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// withSurvivors runs a test on the learners n2 to n4 of a group whose voter is lost. Only n4 has the last 5 of 10 writes.
func withSurvivors(t *testing.T, test func(t *testing.T, c *cluster, all []raft.Peer, log *logBuffer), adjust ...func(*node.Options)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := &logBuffer{}
		c := newCluster(t, 1, func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(log, nil))
			o.Snapshot = node.SnapshotPolicy{TrailingEntries: -1, Keep: 1}
			for _, f := range adjust {
				f(o)
			}
		})
		all := c.join(2, 3, 4)
		c.changed(c.leader(), node.AddLearner(all...))
		c.write(c.leader(), 0, 5)
		c.converge()
		c.net.Partition([]string{c.addr("n2"), c.addr("n3")})
		c.write(c.nodes["n4"], 5, 10)
		c.stop("n1")
		time.Sleep(10 * electionTimeout)
		c.net.Heal()
		test(t, c, all, log)
	})
}

func TestResetPeersRefusesBesideALongerLog(t *testing.T) {
	slow.Test(t)
	withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, _ *logBuffer) {
		ctx := within(t, time.Minute)
		// An earlier attempt, with a voter that does not exist, must not make the log of n3 look newer.
		require.NoError(t, c.nodes["n3"].ResetPeers(ctx, []raft.Peer{peer(3), peer(9)}, node.Force()))

		for _, id := range []raft.PeerID{"n2", "n3"} {
			for _, voters := range [][]raft.Peer{all, {peerNamed(id)}} {
				err := c.nodes[id].ResetPeers(ctx, voters)
				refused(t, err, raft.ErrBadConfiguration, raft.NotAppended)
				require.ErrorContains(t, err, "Reset the peers on n4 instead")
			}
		}
		require.NoError(t, c.nodes["n4"].ResetPeers(ctx, all, node.DryRun()))

		require.NoError(t, c.nodes["n4"].ResetPeers(ctx, all))
		require.Len(t, c.converge(), 10)
	})
}

func TestResetPeersRefusesWhileANamedSurvivorIsSilent(t *testing.T) {
	slow.Test(t)
	withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, _ *logBuffer) {
		c.stop("n4")

		err := c.nodes["n2"].ResetPeers(within(t, time.Minute), all)

		refused(t, err, raft.ErrBadConfiguration, raft.NotAppended)
		require.ErrorContains(t, err, "n4 does not tell")
		require.NoError(t, c.nodes["n2"].ResetPeers(within(t, time.Minute), all[:2]))
	})
}

func TestResetPeersAcceptsVotersThatHaveLostTheirDisks(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.write(c.leader(), 0, 1)
		c.converge()
		c.change = func(o *node.Options) { o.Bootstrap = node.BootstrapNever }
		c.stop("n2")
		c.stop("n3")
		for _, id := range []raft.PeerID{"n2", "n3"} {
			c.dirs[id] = t.TempDir()
			c.start(id)
		}

		require.NoError(t, c.nodes["n1"].ResetPeers(within(t, time.Minute), c.peers))

		require.Len(t, c.converge(), 1)
	})
}

func TestSurvivorKeepsWritesThatARecoveryHasDropped(t *testing.T) {
	slow.Test(t)
	for _, when := range []string{"at once", "after its own snapshot", "after the leader's snapshot"} {
		t.Run(when, func(t *testing.T) {
			withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, log *logBuffer) {
				survivor, writes := c.nodes["n4"], c.machine["n4"].all()
				delete(c.nodes, "n4") // it will know no leader
				defer func() { c.nodes["n4"] = survivor }()
				if when == "after its own snapshot" {
					c.snapshot(survivor)
				}
				c.net.Partition([]string{c.addr("n4")})

				require.NoError(t, c.nodes["n2"].ResetPeers(within(t, time.Minute), all, node.Force()))
				c.leader()
				if when != "after the leader's snapshot" {
					c.net.Heal()
				}
				c.write(c.leader(), 100, 120)
				c.snapshot(c.leader())
				c.net.Heal()
				time.Sleep(30 * electionTimeout)

				require.Equal(t, writes, c.machine["n4"].all())
				for _, n := range []*node.Node{survivor, c.leader()} {
					problems := fmt.Sprint(n.Health().Problems)
					require.Contains(t, problems, "keep its directory")
					require.NotContains(t, problems, "lost its log")
				}
				require.Zero(t, log.count("the disk has lost writes"))
			})
		})
	}
}

// After a restart, a member does not know which of its entries are committed.
func TestRestartedSurvivorKeepsWritesThatARecoveryHasDropped(t *testing.T) {
	slow.Test(t)
	for _, isCompacted := range []bool{false, true} {
		t.Run(fmt.Sprint("the leader has compacted its log: ", isCompacted), func(t *testing.T) {
			withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, log *logBuffer) {
				last, writes := c.nodes["n4"].Status().Last, c.machine["n4"].all()
				for _, p := range all {
					c.stop(p.ID)
				}
				_, err := node.Recover(c.dirs["n2"], all)
				require.NoError(t, err)
				c.start("n2")
				c.start("n3")
				leader := c.leader()
				c.write(leader, 100, 120)
				if isCompacted {
					c.snapshot(leader)
				}

				for range 2 {
					late := c.start("n4")
					time.Sleep(30 * electionTimeout)
					require.Equal(t, last, late.Status().Last)
					for _, n := range []*node.Node{late, leader} {
						require.Contains(t, fmt.Sprint(n.Health().Problems), "keep its directory")
					}
					c.stop("n4")
				}

				require.Zero(t, log.count("has dropped entries"))
				c.stop("n2")
				c.stop("n3")
				_, err = node.Recover(c.dirs["n4"], all[2:])
				require.NoError(t, err)
				c.start("n4")
				require.Equal(t, writes, c.converge())
			})
		})
	}
}

func TestSurvivorWithoutItsStateWarnsOfTheEntriesThatItDrops(t *testing.T) {
	slow.Test(t)
	withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, log *logBuffer) {
		short, long := c.nodes["n2"].Status().Last, c.nodes["n4"].Status().Last
		c.snapshot(c.nodes["n4"])
		time.Sleep(electionTimeout)
		damaged := c.nodes["n4"].Status().Snapshot.Last
		c.stop("n4")
		c.damage("n4", damaged)
		require.NoError(t, c.nodes["n2"].ResetPeers(within(t, time.Minute), all, node.Force()))
		c.write(c.leader(), 100, 120)
		c.snapshot(c.leader())

		c.start("n4")

		require.Len(t, c.converge(), 25)
		time.Sleep(electionTimeout)
		require.Equal(t, 1, log.count("has dropped entries"))
		require.Equal(t, 1, log.count(fmt.Sprintf("first=%d last=%d", short+1, long)))
	}, boltStores(t))
}

// The operator recovers a shorter log, and then follows the advice.
func TestRunningVoterWithALongerLogRefusesARecovery(t *testing.T) {
	slow.Test(t)
	for _, keeps := range []bool{true, false} {
		t.Run(fmt.Sprint("keeps its writes: ", keeps), func(t *testing.T) {
			withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, log *logBuffer) {
				require.NoError(t, c.nodes["n2"].ResetPeers(within(t, time.Minute), all, node.Force()))
				time.Sleep(50 * electionTimeout)
				require.Contains(t, fmt.Sprint(c.nodes["n2"].Health().Problems), "[n4] refused this member's recovery")

				writes := 10
				if keeps {
					require.NoError(t, c.nodes["n4"].ResetPeers(within(t, time.Minute), all))
				} else {
					c.stop("n4")
					require.NoError(t, os.RemoveAll(c.dirs["n4"]))
					c.start("n4")
					writes = 5
				}

				require.Len(t, c.converge(), writes)
				require.Zero(t, log.count("has dropped entries"))
			})
		})
	}
}

// n2 has led in an abandoned attempt, whose random term must not make it look newer or older than the recovered group.
func TestResetPeersDoesNotCompareTheLogsOfTwoRecoveries(t *testing.T) {
	slow.Test(t)
	for _, again := range []bool{false, true} {
		t.Run(fmt.Sprint("n2 is recovered again: ", again), func(t *testing.T) {
			withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, _ *logBuffer) {
				c.stop("n3")
				c.stop("n4")
				require.NoError(t, c.nodes["n2"].ResetPeers(within(t, time.Minute), all[:1]))
				c.leader()
				c.stop("n2")
				c.start("n3")
				require.NoError(t, c.start("n4").ResetPeers(within(t, time.Minute), all[1:]))
				c.write(c.leader(), 10, 20)
				c.stop("n3")
				time.Sleep(10 * electionTimeout)
				voters := []raft.Peer{peer(2), peer(4)}
				if again {
					_, err := node.Recover(c.dirs["n2"], voters)
					require.NoError(t, err)
				}
				c.start("n2")

				err := c.nodes["n4"].ResetPeers(within(t, time.Minute), voters)

				refused(t, err, raft.ErrBadConfiguration, raft.NotAppended)
				require.ErrorContains(t, err, "n2 and n4 have had leaders under different recoveries")
				c.stop("n2")
				require.NoError(t, c.nodes["n4"].ResetPeers(within(t, time.Minute), voters[1:]))
				require.Len(t, c.converge(), 20)
			})
		})
	}
}

// Each recovery draws a random term, which must not decide whose log stays. The logs of n2 and n3 are equal.
func TestRecoveryOfSeveralSurvivorsKeepsTheLongestLog(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withSurvivors(t, func(t *testing.T, c *cluster, all []raft.Peer, log *logBuffer) {
				for _, p := range all {
					c.stop(p.ID)
				}
				voters, recovered, writes := all, all, 10
				switch seed % 4 {
				case 1:
					recovered = all[1:]
				case 2:
					voters, recovered = all[1:], all[1:]
				case 3:
					voters, recovered, writes = all[:2], all[:2], 5
				}
				for _, p := range recovered {
					_, err := node.Recover(c.dirs[p.ID], voters)
					require.NoError(t, err)
				}
				random := rand.New(rand.NewPCG(seed, 0))
				for _, i := range random.Perm(len(voters)) {
					time.Sleep(time.Duration(random.Int64N(int64(electionTimeout))))
					c.start(voters[i].ID)
				}
				began := time.Now()

				c.leader()

				if len(recovered) == len(voters) { // a former learner takes longer to accept a peer as a voter
					require.Less(t, time.Since(began), 8*electionTimeout)
				}
				require.Len(t, c.converge(), writes)
				require.Zero(t, log.count("has dropped entries"))
			})
		})
	}
}

func TestExcludedSurvivorIsNotAddedWithItsWrites(t *testing.T) {
	slow.Test(t)
	withSurvivors(t, func(t *testing.T, c *cluster, _ []raft.Peer, _ *logBuffer) {
		survivor, writes := c.nodes["n4"], c.machine["n4"].all()
		leader := c.nodes["n2"]
		require.NoError(t, leader.ResetPeers(within(t, time.Minute), []raft.Peer{peer(2)}, node.Force()))
		c.eventually(func() bool { return leader.Status().Role == node.Leader })
		c.write(leader, 100, 120)

		_, err := leader.ChangePeers(within(t, time.Minute), node.Add(peer(4)))

		require.ErrorContains(t, err, "may have committed entries that this group lacks")
		require.Equal(t, writes, c.machine["n4"].all())
		problems := fmt.Sprint(survivor.Health().Problems)
		require.Contains(t, problems, "keep its directory")
		require.NotContains(t, problems, "add it again")
	})
}

func TestNewMemberThatListsItselfIsToldToBeAdded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.leader()
		c.write(leader, 0, 1)
		c.peers, c.dirs["n4"] = append(c.peers, peer(4)), t.TempDir()
		n := c.start("n4")
		time.Sleep(10 * electionTimeout)

		advice := fmt.Sprint(n.Health().Problems)
		require.Contains(t, advice, "add it there")
		require.NotContains(t, advice, "start them")

		c.changed(leader, node.Add(peer(4)))
		require.Len(t, c.converge(), 1)
	})
}

// A deposed leader has many entries that were never committed, and a reset that has found no leader after them.
func TestResetPeersPrefersANewerLogToALongerOne(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, nil)
		stale, ctx := c.leader(), within(t, time.Hour)
		c.converge()
		id := stale.Status().ID
		c.net.Partition([]string{c.addr(id)})
		for range 20 {
			_, err := stale.Apply(within(t, time.Millisecond), []byte("lost"))
			require.Error(t, err)
		}
		time.Sleep(10 * electionTimeout)
		newer := c.leader()
		c.write(newer, 0, 2)
		require.Greater(t, stale.Status().Last, newer.Status().Last)
		for other, n := range c.nodes {
			if n != stale && n != newer {
				c.stop(other)
			}
		}
		time.Sleep(10 * electionTimeout)
		both := []raft.Peer{peerNamed(id), peerNamed(newer.Status().ID)}
		require.NoError(t, stale.ResetPeers(ctx, []raft.Peer{both[0], peer(9)}))
		c.net.Heal()

		require.ErrorIs(t, stale.ResetPeers(ctx, both), raft.ErrBadConfiguration)
		require.NoError(t, newer.ResetPeers(ctx, both))
		require.Len(t, c.converge(), 2)
	})
}

// forSeeds runs a test in virtual time, with the faults that each seed draws.
func forSeeds(t *testing.T, seeds uint64, test func(*testing.T, *rand.Rand)) {
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("replay: go test ./node -run '%s$'", t.Name())
				}
			})
			synctest.Test(t, func(t *testing.T) { test(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

// Learners lose their only voter at different moments, and the operator forces a reset on any of them. Each survivor keeps
// what it has applied. It either follows the new group, or says to keep its directory.
func TestSurvivorsUnderFaults(t *testing.T) {
	slow.Test(t)
	forSeeds(t, 8, func(t *testing.T, chance *rand.Rand) {
		c := newCluster(t, 1, func(o *node.Options) { o.Snapshot = node.SnapshotPolicy{TrailingEntries: -1, Keep: 1} })
		all, old := c.join(2, 3, 4), c.leader()
		c.changed(old, node.AddLearner(all...))
		chance.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		var away []string
		had := map[raft.PeerID][]string{}
		for i, p := range all {
			c.write(old, 10*i, 10*i+1+chance.IntN(9))
			time.Sleep(electionTimeout)
			if chance.IntN(2) == 0 {
				c.snapshot(c.nodes[p.ID])
			}
			away, had[p.ID] = append(away, p.Addr), c.machine[p.ID].all()
			c.net.Partition(away)
		}
		c.stop("n1")
		time.Sleep(10 * electionTimeout)

		// The survivor with the shortest log could get no majority. One with a longer log than the chosen one returns late.
		chosen := all[1+chance.IntN(4)/3].ID
		if chosen != all[2].ID {
			c.net.Partition([]string{all[2].Addr})
		}
		require.NoError(t, c.nodes[chosen].ResetPeers(within(t, time.Minute), all, node.Force()))
		for i := range 1 + chance.IntN(3) {
			c.write(c.leader(), 100+10*i, 101+10*i+chance.IntN(9))
			c.snapshot(c.leader())
		}
		c.net.Heal()
		time.Sleep(30 * electionTimeout)

		for id, writes := range had {
			if len(writes) > len(had[chosen]) {
				require.Equal(t, writes, c.machine[id].all())
				require.Contains(t, fmt.Sprint(c.nodes[id].Health().Problems), "keep its directory")
			} else {
				require.Equal(t, c.machine[chosen].all(), c.machine[id].all())
				require.Subset(t, c.machine[id].all(), writes)
			}
		}
	})
}

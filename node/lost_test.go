package node_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// TestLostDirectory: a volume is not mounted when a supervisor restarts a member. The first and the
// second member acknowledge 50 writes while the third is down. Then both stop, the second loses a
// part of its directory, and it is started together with the third. No acknowledged write is lost,
// whichever part that is, and the log says what is wrong. When the first member is back, the second
// one gets its vote back by itself.
func TestLostDirectory(t *testing.T) {
	slow.Test(t)
	for _, lost := range []struct {
		name    string
		parts   []string
		refused error // the error of Start
	}{
		{"all", []string{"log", "snapshot"}, nil},
		{"log", []string{"log"}, raft.ErrLostLog},
		{"snapshots", []string{"snapshot"}, nil},
	} {
		bubble.Run(t, lost.name, func(t *testing.T) {
			log := &logBuffer{}
			c := newCluster(t, 3, func(o *node.Options) {
				calm(o)
				o.Snapshot = node.SnapshotPolicy{Entries: -1, Bytes: -1, TrailingEntries: -1}
				o.Logger = slog.New(slog.NewTextHandler(log, nil))
			})
			// On a busy machine the first election may not wait for the third voter.
			c.eventually(func() bool { return len(c.leader().Status().NoVote) == 0 })
			c.write(c.leader(), 0, 50)
			c.converge()
			for _, n := range c.nodes {
				c.snapshot(n)
			}
			third := c.follower().Status().ID
			c.stop(third)
			c.write(c.leader(), 50, 100)
			require.Len(t, c.converge(), 100)
			first, second := c.leader().Status().ID, c.follower().Status().ID
			c.stop(second)
			c.stop(first)

			for _, part := range lost.parts {
				require.NoError(t, os.RemoveAll(filepath.Join(c.dirs[second], part)))
			}
			if lost.refused != nil {
				_, err := node.Start(c.options(second))
				require.ErrorIs(t, err, lost.refused)
				t.Logf("refused: %v", err)
				require.NoError(t, os.RemoveAll(c.dirs[second])) // as the error advises
			}
			c.start(second)
			c.start(third)
			if lost.name == "snapshots" { // its log is complete, so nothing is lost
				require.Len(t, c.converge(), 100)
				require.Empty(t, c.leader().Status().NoVote)
				return
			}
			c.eventually(func() bool {
				list := c.nodes[third].Status().NoVote
				return len(list) == 1 && list[0] == second
			})
			require.Positive(t, log.count("no leader, and the vote of a voter does not count"))
			_, err := c.nodes[third].WaitLeader(within(t, 3*time.Second))
			require.Error(t, err, "the two must not continue without the writes that only the first has")

			listed := c.nodes[third].Status().Configuration
			c.start(first)
			require.Equal(t, first, c.leader().Status().ID)
			// NoVote is also empty until the new leader has heard from the second member.
			c.eventually(func() bool {
				s := c.nodes[first].Status()
				now := s.Configuration.Incarnation(second)
				return now != 0 && now != listed.Incarnation(second) && s.Configuration.Index <= s.Commit
			})
			c.eventually(func() bool {
				return len(c.nodes[first].Status().NoVote) == 0 &&
					c.nodes[second].Status().Role == node.Follower && log.count("lost its log counts again") > 0
			})
			require.Len(t, c.converge(), 100)
			c.stop(first)
			c.write(c.leader(), 100, 101)
			require.Len(t, c.converge(), 101)
		})
	}
}

// TestRolledBackMemberRegainsItsVote: a member forgets a part of its log. It learns that from the leader, says
// so, and has its vote back when it is up to date.
func TestRolledBackMemberRegainsItsVote(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := &logBuffer{}
		c := newCluster(t, 3, func(o *node.Options) {
			calm(o)
			o.Logger = slog.New(slog.NewTextHandler(log, nil))
		})
		c.write(c.leader(), 0, 20)
		c.converge()
		id := c.follower().Status().ID
		dir, older := c.dirs[id], c.dirs[id]+".older"
		c.stop(id)
		require.NoError(t, os.CopyFS(older, os.DirFS(dir)))
		c.start(id)
		c.write(c.leader(), 20, 40)
		c.converge()
		lead := c.leader()
		c.eventually(func() bool { // a member may apply entries before it has acknowledged them
			s := lead.Status()
			return len(s.Peers) == 2 && min(s.Peers[0].Match, s.Peers[1].Match) > 40
		})
		c.stop(id)
		require.NoError(t, os.RemoveAll(dir))
		require.NoError(t, os.Rename(older, dir))
		c.start(id)
		c.eventually(func() bool {
			return log.count("lacks entries that this member had acknowledged") == 1 &&
				log.count("the vote of a voter that had lost its log counts again") > 0 // any member may
		})
		require.Len(t, c.converge(), 40)
		for _, n := range c.nodes { // two of three are enough, with the one that had forgotten
			if n != lead && n.Status().ID != id {
				c.stop(n.Status().ID)
				break
			}
		}
		c.write(lead, 40, 50)
		require.Len(t, c.converge(), 50)
	})
}

const awaitsVoters = "first election of this group waits for voters"

func TestVotersThatStartAMomentApartCauseNoWarning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := &logBuffer{}
		c := newCluster(t, 1, func(o *node.Options) {
			calm(o)
			o.Peers = []raft.Peer{peer(1), peer(2), peer(3)}
			o.Logger = slog.New(slog.NewTextHandler(log, nil))
		})
		for _, id := range []raft.PeerID{"n2", "n3"} {
			time.Sleep(electionTimeout) // an eighth of theirs
			c.dirs[id] = t.TempDir()
			c.start(id)
		}
		c.write(c.leader(), 0, 1)
		require.Zero(t, log.count(awaitsVoters))
	})
}

// TestFirstElectionWaitsForEveryVoter: the first election waits for all voters, logs whose vote is
// missing, and after a while continues without it. If there is no majority, ResetPeers helps.
func TestFirstElectionWaitsForEveryVoter(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := &logBuffer{}
		c := newCluster(t, 1, func(o *node.Options) {
			calm(o)
			o.Peers = []raft.Peer{peer(1), peer(2), peer(3)}
			o.Logger = slog.New(slog.NewTextHandler(log, nil))
		})
		c.dirs["n2"], c.dirs["n3"] = t.TempDir(), t.TempDir()
		c.start("n2")
		c.eventually(func() bool {
			list := c.nodes["n1"].Status().AwaitedVoters
			return len(list) == 1 && list[0] == "n3"
		})
		c.eventually(func() bool { return log.count(awaitsVoters) > 0 })
		require.Zero(t, c.nodes["n1"].Status().Term, "the warning comes while it helps")
		c.write(c.leader(), 0, 1)
		c.start("n3")
		c.eventually(func() bool { return len(c.leader().Status().NoVote) == 0 })
		require.Len(t, c.converge(), 1)

		alone := newCluster(t, 1, func(o *node.Options) { o.Peers = []raft.Peer{peer(1), peer(2)} })
		n := alone.nodes["n1"]
		alone.eventually(func() bool { return len(n.Status().AwaitedVoters) > 0 })
		require.NoError(t, n.ResetPeers(within(t, 10*time.Second), []raft.Peer{peer(1)}))
		alone.write(alone.leader(), 0, 1)
	})
}

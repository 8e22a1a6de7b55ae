package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// stopWithStale stops all members. The log of n3 lacks the command "later".
func (s *site) stopWithStale() {
	s.stop("n3")
	s.put("n1", "later")
	s.converge()
	s.powerCut()
}

func (s *site) recoverDir(id raft.PeerID, voters []raft.Peer) {
	time.Sleep(time.Second) // the copy of the log is named after the time
	_, err := node.Recover(s.dirs[id], voters)
	require.NoError(s.t, err)
}

func TestRecoveryOfAStaleMemberErasesNoMajority(t *testing.T) {
	slow.Test(t)
	type ids = []raft.PeerID
	for name, c := range map[string]struct {
		running, recovered, started ids
		firstVoter                  int
	}{
		"all start":        {recovered: ids{"n3"}, started: ids{"n3", "n2", "n1"}},
		"one stays down":   {recovered: ids{"n3"}, started: ids{"n3", "n2"}},
		"one is left out":  {recovered: ids{"n3"}, started: ids{"n3", "n2"}, firstVoter: 1},
		"the others serve": {running: ids{"n1", "n2"}, recovered: ids{"n3"}, started: ids{"n3"}},
		"twice":            {recovered: ids{"n3", "n3"}, started: ids{"n3", "n2", "n1"}},
		"on every member":  {recovered: ids{"n1", "n2", "n3"}, started: ids{"n3", "n2", "n1"}},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, 3, func(t *testing.T, s *site) {
				s.stopWithStale()
				for _, id := range c.recovered {
					s.recoverDir(id, s.peers[c.firstVoter:])
				}
				for _, id := range append(c.running, c.started...) {
					s.start(id)
					time.Sleep(20 * time.Second)
				}
				s.put("n3", "new")
				require.Equal(t, []string{"old", "later", "new"}, s.converge())
			})
		})
	}
}

package autopilot_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestDoingKeepsTheErrorOfAFailedPromotion(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter = 0
		s.start("0123")
		s.await("012", "3")
		s.lead('0')
		s.stop("2")

		// The learner misses a change so shortly before the voter loses its vote that the leader still takes the learner for stable.
		time.Sleep(9 * time.Second)
		s.network.SetLink("m0:1", "m3:1", transport.Link{DelayMin: time.Hour, DelayMax: time.Hour})
		s.change('0', node.AddLearner(raft.Peer{ID: "9", Addr: "m9:1"}))

		const want = "no stable learner can take its vote: repair it, or start another member; the last change has failed: "
		require.Eventually(s, func() bool { return strings.Contains(s.pilots[0].Doing(), want) }, time.Minute, time.Second)
	})
}

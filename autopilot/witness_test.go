package autopilot_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestWitnessBootstrapsAGroupAndIsReplaced(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.witnesses = "1345"
		require.ErrorContains(s, s.try("013"), "only one witness counts")
		s.start("0123")
		c := s.await("012", "3").Node().Status().Configuration
		require.True(s, c.IsWitness("1") && c.IsWitness("3"))

		s.start("6")
		s.await("012", "36")
		s.stop("1")
		s.await("023", "6")
		s.stop("2")
		s.await("036", "")
		s.start("4")
		s.await("036", "4")
		s.stop("0")
		s.awaitDoing('6', "voter 0 needs a full member to replace it")
		s.write('6')
	})
}

func TestWitnessStartsBeforeTheSecondFullMember(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.Seeds, s.Expect, s.witnesses = []string{"m0:1"}, 1, "1"
		s.start("01")
		s.awaitDoing('0', "the witness 1 votes only beside two full members")
		s.start("2")
		s.await("012", "")
	})
}

func TestWitnessTakesNoVoteFromAFullMember(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.witnesses = "3"
		s.start("012")
		s.start("3")
		s.await("012", "3")
		s.awaitDoing('0', "the witness 3 has no vote, because 3 full members vote")
		s.stop("2")
		s.awaitDoing('0', "remove 2 yourself")
		_, err := s.pilots[0].Node().ChangePeers(s.Context(), node.Remove("2"))
		require.NoError(s, err)
		s.await("013", "")
	})
}

// The group refuses commands then, and only a change of the members can end that.
func TestVoterIsReplacedWhileTheWitnessIsFull(t *testing.T) {
	slow.Test(t)
	for name, addr := range map[string]string{"at a new address": "m3:1", "at its address": "m1:1"} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.witnesses, s.template.Snapshot.CatchUpBytes = "2", 1<<20
				s.start("012")
				s.await("012", "")
				s.stop("1")
				require.Eventually(s, func() bool {
					ctx, cancel := context.WithTimeout(s.Context(), time.Second)
					defer cancel()
					_, err := s.pilots[0].Node().Apply(ctx, make([]byte, 256<<10))
					return errors.Is(err, raft.ErrDiskFull)
				}, time.Minute, 100*time.Millisecond)
				time.Sleep(15 * time.Second)
				s.moved['3'] = addr
				s.start("3")
				s.await("023", "")
				s.write('3')
			})
		})
	}
}

// awaitDoing waits until the leader that a machine knows says something.
func (s *site) awaitDoing(id rune, text string) {
	s.Helper()
	require.Eventually(s, func() bool {
		leader := s.pilots[id-'0'].Node().Status().Leader.ID
		return leader != "" && s.pilots[leader[0]-'0'] != nil &&
			strings.Contains(s.pilots[leader[0]-'0'].Doing(), text)
	}, time.Minute, time.Second, text)
}

package autopilot_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

func TestTooFewVotersAreAWarning(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		warnings := func() (all []string) {
			time.Sleep(20 * time.Second)
			for _, p := range s.pilots[:2] {
				h := p.Node().Health()
				require.Empty(s, h.Problems)
				for _, f := range h.Warnings {
					all = append(all, f.Kind)
				}
			}
			return all
		}
		require.NoError(s, s.try("012"))
		require.Empty(s, warnings())

		_, err := s.pilots[0].Node().ChangePeers(s.Context(), node.Remove("2"))
		require.NoError(s, err)
		s.stop("2")
		require.Equal(s, []string{"few-voters"}, warnings())

		require.NoError(s, s.try("3"))
		require.Empty(s, warnings())
	})
}

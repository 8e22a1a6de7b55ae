package autopilot_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

// betweenMachines hides that a transport is in memory.
type betweenMachines struct{ transport.Transport }

func (s *site) tryBetweenMachines(ids string) error {
	s.stop(ids)
	for _, id := range ids {
		s.ports[id-'0'] = betweenMachines{s.network.Transport(s.addr(id))}
	}
	return s.try(ids)
}

func TestSeedsOnSeveralMachinesWaitByDefault(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		err := s.tryBetweenMachines("012")
		require.ErrorContains(s, err, "m0:1 is not on loopback")
		require.ErrorContains(s, err, "BootstrapIfEmpty")

		s.template.Bootstrap = node.BootstrapIfEmpty
		require.NoError(s, s.tryBetweenMachines("012"))
		s.await("012", "")

		s.template.Bootstrap = node.BootstrapDefault
		s.wipe("2")
		require.NoError(s, s.tryBetweenMachines("2"), "an empty machine joins the group")
	})
}

func TestSeedsOnLoopbackBootstrapUnlessTheyHadALog(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.Seeds = []string{"localhost:1", "localhost:2", "localhost:3"}
		s.moved = map[rune]string{'0': s.Seeds[0], '1': s.Seeds[1], '2': s.Seeds[2]}
		require.NoError(s, s.tryBetweenMachines("012"))
		s.await("012", "")
		s.stop("012")

		for _, id := range "012" {
			require.NoError(s, os.RemoveAll(filepath.Join(s.dir, string(id), "log")))
			require.NoError(s, os.Remove(filepath.Join(s.dir, string(id), "founding")))
		}
		require.ErrorContains(s, s.tryBetweenMachines("012"), "its directory shows that it has had a log")
	})
}

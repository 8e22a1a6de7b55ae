package autopilot_test

import (
	"testing"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// No voter that the machine knows is left to vouch for the present ones.
func TestMachineReturnsAfterAllVotersWereReplaced(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.start("012")
		s.Seeds = append(s.Seeds, "m3:1", "m4:1", "m5:1")
		for _, step := range []struct{ old, fresh, voters string }{
			{"0", "3", "123"}, {"1", "4", "234"}, {"2", "5", "345"},
		} {
			s.start(step.fresh)
			s.stop(step.old)
			s.await(step.voters, "")
		}
		s.start("0")
		s.await("034", "5") // by its rank
		s.write('0')
	})
}

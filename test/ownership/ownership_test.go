package ownership

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestCallerOwnsWhatItGetsAndGives(t *testing.T) {
	slow.Test(t)
	o := &owner{met: map[string]bool{}}
	for name, scenario := range map[string]func(*testing.T, *owner){
		"group": useGroup, "first index": useFirstIndex, "stores": useStores, "autopilot and typed": usePilots,
		"hosts and placement": useHosts, "cluster": useCluster, "service": useService,
	} {
		t.Run(name, func(t *testing.T) {
			defer o.check(t)()
			synctest.Test(t, func(t *testing.T) { scenario(t, o) })
		})
	}
	for name, scenario := range map[string]func(*testing.T, *owner){"transports": useTransports, "rafttest": useRafttest} {
		t.Run(name, func(t *testing.T) {
			defer o.check(t)()
			scenario(t, o)
		})
	}
	t.Run("all names", func(t *testing.T) { requireAllMet(t, o.met) })
}

// check begins a scenario. The function that it returns fails the test if overwritten memory has come back since.
func (o *owner) check(t *testing.T) (end func()) {
	o.shared = map[string]string{}
	return func() {
		require.Empty(t, o.shared, "these calls have handed out memory that an earlier caller has overwritten")
	}
}

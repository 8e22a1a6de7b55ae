package protections

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func TestOverloads(t *testing.T) {
	slow.Test(t)
	eachSeed(t, seeds(8), func(t *testing.T, seed uint64, r *report) {
		v := drawOverload(seed)
		o := v.run(t)
		r.note("%v\nprotected: %v", v, o)
		r.find("the manual says", v.unfairness(o)...)
	})
}

func TestAllowOverloadRefusesNoCall(t *testing.T) {
	slow.Test(t)
	isRefused := func(r result) bool { return strings.Contains(r.Err, raft.ErrBusy.Error()) }
	for _, k := range kinds {
		w := &workload{deployment: drawEqualMachines(newDice(1, forDeployment), k)}
		w.traffic = traffic{lasts: 6 * second, rate: 30, via: w.serving(), cost: 100 * ms, spread: equalCosts, deadline: 3 * second}
		w.drawArrivals(newDice(1, forArrivals))

		require.True(t, slices.ContainsFunc(w.run(t).Calls, isRefused), k)
		require.False(t, slices.ContainsFunc(w.run(t, withoutThrottle).Calls, isRefused), k)
	}
}

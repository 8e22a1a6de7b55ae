package rafttest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
)

const (
	// seedVariable names the environment variable that sets the seed of Chaos(0, d), and makes Simulate run only that
	// seed.
	seedVariable = "RAFTTEST_SEED"
	// seedsVariable names the environment variable that sets how many seeds Simulate runs.
	seedsVariable = "RAFTTEST_SEEDS"
)

// envNumber returns the number in an environment variable, or 0.
func envNumber(name string) uint64 {
	n, _ := strconv.ParseUint(os.Getenv(name), 10, 64)
	return n
}

// replay returns the "go test" command that reproduces a failure, prefixed with the given environment variables.
func replay(t testing.TB, seed uint64, variables string) string {
	return fmt.Sprintf("\nseed %d; replay: %sgo test -run '%s'", seed, variables,
		strings.ReplaceAll(runPattern(t.Name()), "'", `'\''`))
}

// runPattern returns the value of go test's flag -run that selects only the given test.
func runPattern(test string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}

// seededTest is the running test for which crypto/rand is seeded, or nil.
var seededTest atomic.Pointer[testing.T]

// makeRepeatable makes a seed give the same run each time: it seeds crypto/rand, and lets only one goroutine run at a
// time. Both settings affect the whole process, so it returns false, and changes nothing, in a parallel test.
//
// It seeds only once in a test. Otherwise a restarted member could draw the random ID of its earlier run, and the leader
// would take its commands for duplicates.
func makeRepeatable(tb testing.TB) (ok bool) {
	t, ok := tb.(*testing.T)
	if !ok || seededTest.Load() == t {
		return ok
	}
	defer func() { ok = recover() == nil }() // SetGlobalRandom panics in a parallel test
	cryptotest.SetGlobalRandom(t, 1)
	seededTest.Store(t)
	before := runtime.GOMAXPROCS(1)
	t.Cleanup(func() {
		runtime.GOMAXPROCS(before)
		seededTest.Store(nil)
	})
	return true
}

// begin seeds the faults and commands of a Chaos run, and sets g.replay for failure messages. If seed is 0, it takes the seed
// from the environment, or picks a random one.
func (g *Group) begin(seed uint64) *rand.Rand {
	variables := ""
	if seed == 0 {
		seed = envNumber(seedVariable)
		for seed == 0 {
			seed = rand.Uint64()
		}
		variables = fmt.Sprintf("%s=%d ", seedVariable, seed)
	}
	g.replay = replay(g.t, seed, variables)
	if !g.isRepeatable {
		g.replay += "\nThat run is not exactly the same, because the test is parallel, or wraps its testing.T"
	}
	for i, m := range g.members {
		m.crashRand.Seed(seed, uint64(i)+1)
	}
	return rand.New(rand.NewPCG(seed, 0))
}

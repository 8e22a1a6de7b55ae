package rafttest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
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
	return fmt.Sprintf("\nseed %d; replay: %sgo test -run '^%s$'", seed, variables,
		strings.ReplaceAll(t.Name(), "/", "$/^"))
}

// repeatable makes a seed give the same run each time: it seeds crypto/rand, and lets only one goroutine run at a
// time. Both settings affect the whole process, so it returns false, and changes nothing, in a parallel test.
func repeatable(tb testing.TB, seed uint64) (ok bool) {
	t, ok := tb.(*testing.T)
	if !ok {
		return false
	}
	defer func() { ok = recover() == nil }() // SetGlobalRandom panics in a parallel test
	cryptotest.SetGlobalRandom(t, seed)
	before := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	return true
}

// begin seeds all randomness of a Chaos run, and sets g.replay for failure messages. If seed is 0, it takes the seed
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
	if !repeatable(g.t, seed) {
		g.replay += " (not exactly the same, because the test is parallel)"
	}
	for i, m := range g.members {
		m.crashRand.Seed(seed, uint64(i)+1)
	}
	return rand.New(rand.NewPCG(seed, 0))
}

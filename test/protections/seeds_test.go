package protections

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/jraft-go/jraft/internal/test/bubble"
)

var (
	seedsFlag = flag.Uint64("seeds", 0, "how many seeds each test plays; by default a few")
	fromFlag  = flag.Uint64("from", 1, "the first seed")
	freshFlag = flag.Bool("fresh", false, "begin at a random seed")
)

// seeds returns the seeds that the flags select. Without -seeds, their number is usual.
func seeds(usual uint64) (selected []uint64) {
	first := *fromFlag
	if *freshFlag {
		first = 1e6 + rand.Uint64N(1e12)
	}
	for i := range cmp.Or(*seedsFlag, usual) {
		selected = append(selected, first+i)
	}
	return selected
}

// eachSeed runs a parallel subtest for each seed. A subtest that fails prints the command that replays it.
func eachSeed(t *testing.T, selected []uint64, test func(t *testing.T, seed uint64)) {
	name, _, _ := strings.Cut(t.Name(), "/")
	replay := "go -C test test ./protections -v -run " + name
	if strings.HasPrefix(name, "TestLong") {
		replay = "JRAFT_LONG=1 " + replay
	}
	for _, seed := range selected {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble.Parallel(t)
			defer func() {
				if t.Failed() {
					t.Logf("replay: %s -from %d -seeds 1", replay, seed)
				}
			}()
			test(t, seed)
		})
	}
}

// inBubble returns what play returns in a bubble of its own.
func inBubble[T any](t *testing.T, play func(*testing.T) T) (value T) {
	bubble.Test(t, func(t *testing.T) { value = play(t) })
	return value
}

// report collects the description of a seed and its runs, which is printed only with a finding or with -v.
type report struct {
	lines    []string
	findings []string
}

func (r *report) note(format string, args ...any) {
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

func (r *report) find(comparison string, findings ...string) {
	for _, f := range findings {
		r.findings = append(r.findings, fmt.Sprintf("WORSE than %s: %s", comparison, f))
	}
}

// isVerbose ignores -v without -seeds, because go test -json implies -v, and a test that passes must print nothing.
func isVerbose() bool { return testing.Verbose() && *seedsFlag > 0 }

func (r *report) print(t *testing.T) {
	t.Helper()
	for _, f := range r.findings {
		t.Error(f)
	}
	if t.Failed() || isVerbose() {
		t.Log(strings.Join(r.lines, "\n"))
	}
}

func TestMain(m *testing.M) {
	// The runs have small heaps and much garbage.
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

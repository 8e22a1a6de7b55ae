package protections

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"sync"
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

// eachSeed runs a parallel subtest for each seed. A subtest that fails prints the command that replays it. Delays that are not
// grave are judged over all seeds together.
func eachSeed(t *testing.T, selected []uint64, test func(t *testing.T, seed uint64, r *report)) {
	name, _, _ := strings.Cut(t.Name(), "/")
	replay := "go -C test test ./protections -v -run " + name
	if strings.HasPrefix(name, "TestLong") {
		replay = "JRAFT_LONG=1 " + replay
	}
	var mu sync.Mutex
	var slower []string
	t.Cleanup(func() {
		switch all := strings.Join(slower, "\n"); {
		case len(slower) > len(selected)/slowerSeedsOneIn:
			t.Errorf("too many seeds are clearly slower: %d of %d, and one in %d may be\n%s", len(slower), len(selected), slowerSeedsOneIn, all)
		case len(slower) > 0 && isVerbose():
			t.Log(all)
		}
	})
	for _, seed := range selected {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble.Parallel(t)
			var r report
			defer func() {
				r.print(t)
				replay := fmt.Sprintf("replay: %s -from %d -seeds 1", replay, seed)
				if t.Failed() {
					t.Log(replay)
				}
				if len(r.delays) > 0 {
					mu.Lock()
					defer mu.Unlock()
					slower = append(slower, strings.Join(append(r.delays, replay), "\n"))
				}
			}()
			test(t, seed, &r)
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
	lines []string
	// findings fail the seed. delays fail the test only if too many seeds have some.
	findings, delays []string
}

func (r *report) note(format string, args ...any) {
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

func (r *report) find(comparison string, findings ...string) {
	r.findings = append(r.findings, worseThan(comparison, findings)...)
}

// compare records what [beyondChance] finds.
func (r *report) compare(comparison string, c checker, o *outcome, playBaseline func() *outcome) {
	findings, isGrave := beyondChance(c, o, func() *outcome {
		baseline := playBaseline()
		r.note("%s: %v", comparison, baseline)
		return baseline
	})
	if isGrave {
		r.find(comparison, findings...)
	} else {
		r.delays = append(r.delays, worseThan(comparison, findings)...)
	}
}

func worseThan(comparison string, findings []string) (lines []string) {
	for _, f := range findings {
		lines = append(lines, fmt.Sprintf("WORSE than %s: %s", comparison, f))
	}
	return lines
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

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
	"testing/synctest"
)

var (
	seedsFlag = flag.Uint64("seeds", 0, "how many seeds each test plays; by default its fixed seeds")
	fromFlag  = flag.Uint64("from", 0, "the first seed; by default 1, or a random one with -fresh")
	freshFlag = flag.Bool("fresh", false, "play random seeds, of which a few may be worse")
)

// seeds returns the seeds that the flags select. Without -seeds, those are the usual number, and the named ones.
func seeds(usual uint64, named ...uint64) (selected []uint64) {
	for i := range cmp.Or(*seedsFlag, usual) {
		selected = append(selected, *fromFlag+i)
	}
	if *seedsFlag == 0 {
		selected = append(selected, named...)
	}
	return selected
}

// eachSeed runs a parallel subtest for each seed. A finding fails a fixed seed, and that of a fresh seed counts in freshSeeds.
func eachSeed(t *testing.T, selected []uint64, test func(t *testing.T, seed uint64, r *report)) {
	name, _, _ := strings.Cut(t.Name(), "/")
	command := "go -C test test ./protections -v -run " + name
	if strings.HasPrefix(name, "TestLong") {
		command = "JRAFT_LONG=1 " + command
	}
	for _, seed := range selected {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			var r report
			replay := fmt.Sprintf("replay: %s -from %d -seeds 1", command, seed)
			defer func() {
				if t.Failed() || isVerbose() {
					t.Log(strings.Join(r.lines, "\n"))
				}
				if t.Failed() {
					t.Log(replay)
				}
			}()
			play := func(r *report) { test(t, seed, r) }
			if *freshFlag {
				r.playFresh(play)
			} else {
				play(&r)
			}
			if *freshFlag && !r.hasHole {
				freshSeeds.add(name, &r, replay)
				return
			}
			for _, f := range r.findings {
				t.Error(f)
			}
		})
	}
}

// inBubble returns what play returns in a bubble of its own.
func inBubble[T any](t *testing.T, play func(*testing.T) T) (value T) {
	synctest.Test(t, func(t *testing.T) { value = play(t) })
	return value
}

// report collects the description of a seed and its runs, which is printed only with a finding or with -v.
type report struct {
	lines []string
	// findings say in which ways the seed is worse than a baseline.
	findings []string
	// hasHole is set if the rows of an import were not applied in order. That fails even a fresh seed at once.
	hasHole bool
}

func (r *report) note(format string, args ...any) {
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

func (r *report) find(comparison string, findings ...string) {
	for _, f := range findings {
		r.findings = append(r.findings, fmt.Sprintf("WORSE than %s: %s", comparison, f))
	}
}

// compare records what [beyondChance] finds.
func (r *report) compare(comparison string, c checker, o *outcome, playBaseline func() *outcome) {
	if *freshFlag {
		c = failuresFirst{c}
	}
	findings := beyondChance(c, o, func() *outcome {
		baseline := playBaseline()
		r.note("%s: %v", comparison, baseline)
		return baseline
	})
	r.find(comparison, findings...)
	r.hasHole = r.hasHole || (len(findings) > 0 && o.Disorder != "")
}

// isVerbose ignores -v without -seeds, because go test -json implies -v, and a test that passes must print nothing.
func isVerbose() bool { return testing.Verbose() && *seedsFlag > 0 }

func TestMain(m *testing.M) {
	// The runs have small heaps and much garbage.
	debug.SetGCPercent(400)
	flag.Parse()
	if *freshFlag && *fromFlag == 0 {
		*fromFlag = 1e6 + rand.Uint64N(1e12)
		fmt.Printf("the fresh seeds begin at %d, which -from repeats\n", *fromFlag)
	}
	*fromFlag = max(*fromFlag, 1)
	code := m.Run()
	if *freshFlag && !freshSeeds.judge(os.Stdout) {
		code = 1
	}
	os.Exit(code)
}

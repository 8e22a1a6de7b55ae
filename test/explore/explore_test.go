package explore

import (
	"cmp"
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

var (
	largeFlag  = flag.Bool("large", false, "search the large worlds, which takes minutes")
	stepsFlag  = flag.String("steps", "", "play these steps, separated by semicolons, and no others")
	censusFlag = flag.Bool("census", false, "print how many values each field of the key has")
	mostFlag   = flag.Int("most", 0, "give up after so many states; 0: far more than a world has")
)

func TestExplore(t *testing.T) {
	slow.Test(t)
	exploreAll(t, slices.Concat(smallWorlds, smallWitnessWorlds, smallReadWorlds, smallSkipWorlds, smallOfferWorlds, smallRecoveryWorlds), 50_000)
}

func TestExploreLarge(t *testing.T) {
	if !*largeFlag && *stepsFlag == "" {
		t.Skip("takes minutes: run it with -large, as .ci/run nightly does")
	}
	exploreAll(t, slices.Concat(largeWorlds, largeWitnessWorlds, largeReadWorlds, largeSkipWorlds, largeOfferWorlds, largeRecoveryWorlds), 5_000_000)
}

// exploreAll searches worlds, none of which should have more than so many states.
func exploreAll(t *testing.T, worlds []*world, most int) {
	most = cmp.Or(*mostFlag, most)
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // most of the heap stays
	for _, w := range worlds {
		t.Run(w.name, func(t *testing.T) {
			e := newExplorer(w)
			start, err := e.begin()
			require.NoError(t, err, "the world's prefix")
			if *stepsFlag != "" {
				replay(t, e, start)
			} else {
				explore(t, e, start, most)
			}
		})
	}
}

func explore(t *testing.T, e *explorer, start position, most int) {
	if *censusFlag {
		e.states.keys.census = census{}
	}
	s := search{explorer: e}
	f, exhausted := s.run(start, most)
	t.Log(&s)
	if *censusFlag {
		t.Logf("values of each field:\n%v", e.states.keys.census)
	}
	if f != nil {
		t.Fatal(report(t, e, start, f))
	}
	require.True(t, exhausted, "the world has too many states. If a new field of the core is the "+
		"cause, -census shows it, and key_fields_test.go may leave it out")
	for _, g := range e.goals {
		require.True(t, s.reached[g.name], "the search never gets this far: %s", g.name)
	}
}

// report describes a finding, and how to replay it.
func report(t *testing.T, e *explorer, start position, f *finding) string {
	moves, fault := e.confirm(start, f)
	text := "FOUND: " + fault
	if fault == "" {
		text = "NOT CONFIRMED: " + f.fault + "\nWithout shortcuts the run goes another way after the " +
			"steps below, so the key leaves out something that matters."
	}
	text += "\nThe world begins with: " + parseScript(e.prefix).String()
	for i, m := range moves {
		text += fmt.Sprintf("\n%4d. %s", i+1, m)
	}
	return text + fmt.Sprintf("\ngo -C test test ./explore -v -run '^%s$' -steps '%s;'",
		strings.Replace(t.Name(), "/", "$/^", 1), moves)
}

// replay plays the steps of the command line, and prints the members after each.
func replay(t *testing.T, e *explorer, start position) {
	show := func(sentence string, p *position) {
		if p.fault == "" {
			t.Logf("%s\n%s", sentence, connect(p.states[:e.members]))
		}
	}
	show("the world begins", &start)
	end, err := e.follow(start, parseScript(*stepsFlag), show)
	require.NoError(t, err)
	if fault := e.check(&end); fault != "" {
		t.Fatal("FOUND: " + fault)
	}
}

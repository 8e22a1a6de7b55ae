package sim

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	mutantsFlag = flag.String("mutants", "",
		"which mutants TestMutants runs: first, all, or those with this text in their name")
	filesFlag = flag.String("mutants-in", "",
		"of those, only the mutants of these `files`: paths from the root, with commas")
	noteFlag = flag.Bool("note-finds", false, "write to "+findsFile+" what found each mutant")
)

const (
	// mutantSeeds is far more than any mutant needs on average. Each change of the protocol deals the
	// seeds anew, and must not leave a rare one without its seed.
	mutantSeeds = "2000"
	// findsFile has a line for each mutant: the seed or scenario that found it, and its name. It only
	// shortens the search.
	findsFile = "testdata/finds.txt"
)

// mutantsOfAllSuites returns the simulator's mutants, and those that other tests must find.
func mutantsOfAllSuites() []mutant {
	return slices.Concat(everyMutant(), searchMutants, historyMutants, typedMutants, podMutants, archiveMutants,
		nodeMutants, nameMutants, clientMutants, retryMutants, requestKeyMutants, keyTurnMutants, storedKeyMutants,
		filterMutants, poolMutants, roomMutants, hashMutants, lullMutants, stepMutants, protectionMutants(),
		carelessMutants(), keepUpMutants, fullStartMutants, coreTestMutants, nodeTestMutants, seedMutants,
		reversalMutants, keyExpiryMutants, routineMutants, grpcMutants, adminMutants)
}

// TestMutants proves that the simulator, the exhaustive search and the histories can fail: each
// defect is compiled in with an overlay, without a hook in the code, and must be found.
func TestMutants(t *testing.T) {
	list := mutantsOfAllSuites()
	switch *mutantsFlag {
	case "":
		t.Skip("builds the simulator once more: run it with -mutants all")
	case "first":
		list = list[:1]
	case "all":
	default:
		list = slices.DeleteFunc(list, func(m mutant) bool {
			return !strings.Contains(m.name, *mutantsFlag)
		})
		require.NotEmpty(t, list, "no mutant has this name")
	}
	if *filesFlag != "" {
		files := strings.Split(*filesFlag, ",")
		list = slices.DeleteFunc(list, func(m mutant) bool { return !slices.Contains(files, m.file) })
		if len(list) == 0 {
			t.Skip("none of these files has a mutant")
		}
	}
	if raceFactor > 1 {
		t.Skip("mutants are built without -race, so this would repeat the ordinary run")
	}
	t.Run("search", func(t *testing.T) { searchAll(t, list) })
	t.Run("histories", func(t *testing.T) { catchAll(t, list) })
	t.Run("typed", func(t *testing.T) { failAll(t, list) })
	t.Run("pods", func(t *testing.T) { failPods(t, list) })
	t.Run("archive", func(t *testing.T) { failArchive(t, list) })
	t.Run("room", func(t *testing.T) { failRoom(t, list) })
	t.Run("node", func(t *testing.T) {
		failSeeded(t, list, nodeMutants, "../../node", "(Survivors|ExistingData|ChangedStores|NoProgress)UnderFaults|FollowersCantSave|StopOfTheLeaderFailsNoCall")
	})
	t.Run("tests of the core", func(t *testing.T) { failSeeded(t, list, coreTestMutants, "../core", coreTests) })
	t.Run("tests of node", func(t *testing.T) { failSeeded(t, list, nodeTestMutants, "../../node", nodeTests) })
	t.Run("tests of the careless operator", func(t *testing.T) { failCareless(t, list) })
	t.Run("tests of routine", func(t *testing.T) { failSeeded(t, list, routineMutants, "../../test/routine", "Test", "-years", "40") })
	t.Run("keeping up", func(t *testing.T) { failSeeded(t, list, keepUpMutants, "../../service", "KeepsUp") })
	t.Run("full start", func(t *testing.T) { failSeeded(t, list, fullStartMutants, "../../service", "OnceItsDiskHasRoom") })
	t.Run("nodes with wrong names", func(t *testing.T) { failSeeded(t, list, nameMutants, "../net/mesh", "NamesUnderFaults") })
	t.Run("client", func(t *testing.T) { failSeeded(t, list, clientMutants, "../../client", "ChoiceOfMembersUnder") })
	for _, machine := range []string{"plain", "durable"} {
		t.Run("histories of retries, "+machine, func(t *testing.T) {
			failSeeded(t, list, retryMutants, "../../service", "RetriesUnderFaults/"+machine, "-retry-seeds", "100")
		})
	}
	for _, machine := range []string{"plain", "typed"} {
		t.Run("histories of keyless routes, "+machine, func(t *testing.T) {
			failSeeded(t, list, requestKeyMutants, "../../service", "RetriesUnderFaults/"+machine, "-retry-seeds", "100")
		})
	}
	t.Run("seeds", func(t *testing.T) { failSeeded(t, list, seedMutants, "../operate/discovery", "RecordOfRelease15") })
	t.Run("reversal", func(t *testing.T) { failSeeded(t, list, reversalMutants, "../operate/policy", "Reversal") })
	t.Run("turns", func(t *testing.T) { failSeeded(t, list, keyTurnMutants, "../routecalls", "ARetry") })
	t.Run("late commands", func(t *testing.T) { failSeeded(t, list, lateRuleMutants, "../routecalls", "LateCommand") })
	t.Run("late calls", func(t *testing.T) { failSeeded(t, list, lateCallMutants, "../../service", "LateCommand") })
	t.Run("first keys", func(t *testing.T) {
		failSeeded(t, list, firstKeyMutants, "../../client", "FirstKey")
	})
	t.Run("admin", func(t *testing.T) {
		failSeeded(t, list, adminMutants, "../../admin", "ClientOutcomes|ClientLeavesAnother|WipedVoter")
	})
	t.Run("grpc", func(t *testing.T) {
		failSeeded(t, list, grpcMutants, "../../service/grpcservice", "Members|Retries|History")
	})
	t.Run("histories of protections", func(t *testing.T) { compareAll(t, list) })
	t.Run("pool", func(t *testing.T) {
		failSeeded(t, list, poolMutants, "../../typed/internal/checkpoint", "ChangesOfAllGroups")
	})
	t.Run("hash", func(t *testing.T) {
		failSeeded(t, list, hashMutants, "../engine/snapshotter", "NothingOvertakesTheQueue")
	})
	t.Run("lull", func(t *testing.T) { failSeeded(t, list, lullMutants, "../engine/snapshotter", "Lull") })
	t.Run("stored keys", func(t *testing.T) { failSeeded(t, list, storedKeyMutants, "../member/apply", "Key") })
	t.Run("steps", func(t *testing.T) { failSeeded(t, list, stepMutants, "../../snapshot", "FailedSyncInSteps/new") })
	t.Run("filter", func(t *testing.T) {
		failSeeded(t, list, filterMutants, "../../typed/internal/btree", "FilterHidesNoDuplicate")
	})
	list = slices.DeleteFunc(list, func(m mutant) bool { return !m.isIn(everyMutant()) })
	t.Run("simulator", func(t *testing.T) { findAll(t, list) })
}

func (m *mutant) isIn(list []mutant) bool {
	return slices.ContainsFunc(list, func(other mutant) bool { return other.name == m.name })
}

func findAll(t *testing.T, list []mutant) {
	programs, known := plant(t, ".", list, "-test.run", "TestSeed$", "-seed", "1"), readFinds(t)
	var noting sync.Mutex
	for _, m := range list {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			t.Logf("go test ./internal/sim -run 'TestMutants$' -mutants %q", m.name)
			if by := m.find(t, programs[m.name](t), known[m.name]); *noteFlag {
				noting.Lock()
				defer noting.Unlock()
				noteFind(t, m.name, by)
			}
		})
	}
}

var (
	whichFailure = regexp.MustCompile(`INVARIANT: (.*)\s+seed (\d+|of the scenario) at \S+ (.*)`)
	whichTest    = regexp.MustCompile(`(?s).*--- FAIL: (\w+)`)
)

// find returns a seed or the name of a scenario in which the mutant violates an invariant.
func (m *mutant) find(t *testing.T, program, known string) string {
	search := "TestSeeds$"
	if m.isIn(everyScripted()) {
		search = "TestScenario"
	}
	var out string
	for _, what := range append(strings.Fields(known), search) {
		out, _ = runMutant(program, m.name, what)
		f := whichFailure.FindStringSubmatch(out)
		if f == nil {
			continue
		}
		t.Logf("found at seed %s by %s: %s", f[2], f[1], f[3])
		before, _, _ := strings.Cut(out, f[0])
		if test := whichTest.FindStringSubmatch(before)[1]; !strings.HasPrefix(test, "TestSeed") {
			return test + "$"
		}
		return f[2]
	}
	t.Fatalf("%s violated no invariant with the defect %q: a checker is missing, or the swarm must "+
		"get better\n%s", search, m.name, out)
	return ""
}

// runMutant plays one seed, or the tests that match a pattern.
func runMutant(program, name, what string) (string, error) {
	args := []string{"-test.run", "TestSeed$", "-seed", what}
	if strings.HasPrefix(what, "Test") {
		args = []string{"-test.run", what, "-seeds", mutantSeeds}
	}
	args = append(args, "-stop-at-first", "-shrink=0", "-test.timeout=30m")
	return runPlanted(program, name, args...)
}

func readFinds(t *testing.T) map[string]string {
	text, err := os.ReadFile(findsFile)
	require.NoError(t, err)
	finds := map[string]string{}
	for line := range strings.Lines(string(text)) {
		by, name, _ := strings.Cut(strings.TrimSpace(line), "\t")
		finds[name] = by
	}
	return finds
}

func noteFind(t *testing.T, name, by string) {
	finds := readFinds(t)
	finds[name] = by
	var text []byte
	for _, m := range everyMutant() {
		if by := finds[m.name]; by != "" {
			text = fmt.Appendf(text, "%s\t%s\n", by, m.name)
		}
	}
	require.NoError(t, os.WriteFile(findsFile, text, 0o644))
}

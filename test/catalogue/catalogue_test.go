package catalogue

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

var allCases = flag.Bool("all-cases", false, "run every style with every bug in every check, instead of a sample")

// childVariable is set in the process that runs one case. Each case has a process, because most must fail.
const childVariable = "CATALOGUE_CHILD"

// style is a way to write a state machine.
type style struct {
	name string
	// bugs are those that the style can have.
	bugs    []bug
	program func(bug) program

	isDurable, hasGoroutine bool
	// needsState is true if equal states may be saved differently.
	needsState bool
}

// program is a style with one bug, or with none.
type program struct {
	open   func(dir string) (fsm.StateMachine, error)
	encode func(command string) []byte
	// count returns the count in a result, or 0.
	count func(result any) int64
	// state is the function for WithState.
	state func(fsm.StateMachine) any
	// ask runs a typed query. It is nil for a plain state machine.
	ask func(context.Context, *node.Node) error
}

func plain(open func(b bug, dir string) (fsm.StateMachine, error)) func(bug) program {
	return func(b bug) program {
		return program{
			open:   func(dir string) (fsm.StateMachine, error) { return open(b, dir) },
			encode: func(command string) []byte { return []byte(command) },
			count: func(result any) int64 {
				count, _ := result.(int64)
				return count
			},
			state: func(m fsm.StateMachine) any { return m.(interface{ read() counts }).read() },
		}
	}
}

func inMemory(create func(bug) fsm.StateMachine) func(bug) program {
	return plain(func(b bug, _ string) (fsm.StateMachine, error) { return create(b), nil })
}

var styles = []*style{
	{name: "bytes", bugs: slices.Concat(plainBugs, lineBugs, []bug{digestsLocal}),
		program: inMemory(func(b bug) fsm.StateMachine { return newEncoded(b) })},
	{name: "gob", bugs: slices.Concat(plainBugs, []bug{digestsLocal}), needsState: true,
		program: inMemory(func(b bug) fsm.StateMachine { return gobbed{newEncoded(b)} })},
	{name: "rlock", bugs: slices.Concat(plainBugs, lineBugs, []bug{digestsLocal}),
		program: inMemory(func(b bug) fsm.StateMachine { return readLocked{newEncoded(b)} })},
	{name: "overlay", bugs: slices.Concat(plainBugs, lineBugs, []bug{dependsOnBatch}),
		program: inMemory(func(b bug) fsm.StateMachine { return &layered{rules: rules{bug: b}, base: counts{}} })},
	{name: "actor", bugs: slices.Concat(plainBugs, lineBugs), hasGoroutine: true,
		program: inMemory(func(b bug) fsm.StateMachine { return newActor(b) })},
	{name: "expiry", bugs: plainBugs,
		program: inMemory(func(b bug) fsm.StateMachine { return &expiring{rules: rules{bug: b}, items: map[string]item{}} })},
	{name: "files", bugs: slices.Concat(plainBugs, lineBugs, []bug{digestsLocal, misnamesFile}),
		program: plain(func(b bug, dir string) (fsm.StateMachine, error) { return filed{newEncoded(b), dir}, nil })},
	{name: "bbolt", bugs: slices.Concat(plainBugs, lineBugs, diskBugs, []bug{dependsOnBatch}), isDurable: true,
		program: plain(openBolted)},
	{name: "journal", bugs: slices.Concat(plainBugs, lineBugs, diskBugs, []bug{digestsLocal, storesNoRestore}), isDurable: true,
		program: plain(openJournaled)},
	{name: "typed", bugs: slices.Concat(typedBugs, []bug{failsHalfway}),
		program: func(b bug) program { return typedProgram(b, typed.NoRollback()) }},
	{name: "isolated", bugs: slices.Concat(typedBugs, []bug{panics}),
		program: func(b bug) program { return typedProgram(b, typed.Isolated()) }},
}

// check is a way to test a state machine.
type check struct {
	kind                   string
	withState, withWitness bool
}

func (c check) String() string {
	name := c.kind
	if c.withState {
		name += "+state"
	}
	if c.withWitness {
		name += "+witness"
	}
	return name
}

// checksOf returns the checks that apply to a style with a bug.
func checksOf(s *style, b bug) (all []check) {
	for _, kind := range []string{"SameState", "Chaos", "Simulate"} {
		for _, c := range []check{{kind, false, false}, {kind, true, false}, {kind, false, true}, {kind, true, true}} {
			// Simulate takes no options for its members, so it has no witness.
			if (c.withState || !s.needsState) && (!c.withWitness || kind != "Simulate") && isPromised(s, b, c) {
				all = append(all, c)
			}
		}
	}
	return all
}

// bugs returns the rows of the table.
func bugs() []bug { return append([]bug{correct}, slices.Sorted(maps.Keys(causes))...) }

// isInSample reports whether a commit must pass a case. That is so for each correct style in two checks, and for each bug
// in one style. The bug savesLiveState is the most common one, so it is planted in all styles.
func isInSample(s *style, b bug, c check) bool {
	row, checks := slices.Index(bugs(), b), checksOf(s, b)
	switch b {
	case correct:
		// Simulate is the last check. It takes seconds with real files.
		usesFiles := s.isDurable || s.name == "files"
		return c == check{"Chaos", s.needsState, true} || (c == checks[len(checks)-1] && !usesFiles)
	case savesLiveState:
		return c == check{"SameState", true, false}
	}
	possible := slices.DeleteFunc(slices.Clone(styles), func(s *style) bool {
		return !slices.Contains(s.bugs, b) || len(checksOf(s, b)) == 0
	})
	return s == possible[row%len(possible)] && c == checks[0]
}

func TestCatalogue(t *testing.T) {
	slow.Test(t)
	isChild := os.Getenv(childVariable) != ""
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 1, ' ', 0)
	for _, s := range styles {
		fmt.Fprint(w, "\t| ", s.name)
	}
	for _, b := range bugs() {
		fmt.Fprint(w, "\n", b)
		for _, s := range styles {
			passed, ran := 0, 0
			for _, c := range checksOf(s, b) {
				if (b != correct && !slices.Contains(s.bugs, b)) || !(*allCases || isChild || isInSample(s, b, c)) {
					continue
				}
				t.Run(fmt.Sprint(b, "/", s.name, "/", c), func(t *testing.T) {
					if isChild {
						runCase(t, s, b, c)
						return
					}
					ran++
					requireVerdict(t, b)
					passed++
				})
			}
			if ran == 0 {
				fmt.Fprint(w, "\t| -")
			} else {
				fmt.Fprintf(w, "\t| %d/%d", passed, ran)
			}
		}
	}
	require.NoError(t, w.Flush())
	if !isChild {
		t.Log("the checks with the right verdict, of those that have run:\n" + table.String())
	}
}

// requireVerdict runs the test t in a child process. That must pass for a correct state machine, and otherwise name the
// cause of the bug, and no other.
func requireVerdict(t *testing.T, b bug) {
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	child := exec.Command(os.Args[0], "-test.v", "-test.timeout=5m", "-test.run="+pattern)
	// A child that panics leaves its temporary files behind.
	dir := t.TempDir()
	child.Env = append(os.Environ(), childVariable+"=1", "TMPDIR="+dir, "TMP="+dir, "GOTMPDIR="+dir)
	out, err := child.CombinedOutput()
	report := fmt.Sprintf("%.6000s\nreplay: %s=1 go -C test test ./catalogue -run '%s'", out, childVariable, pattern)
	if b == correct {
		require.NoError(t, err, report)
		require.True(t, strings.Contains(string(out), "--- PASS: "+t.Name()), report)
		require.False(t, strings.Contains(string(out), "are not tested"), report)
		return
	}
	require.Error(t, err, "the bug was not found: %s", report)
	isNamed := func(cause string) bool { return strings.Contains(string(out), cause) }
	require.True(t, slices.ContainsFunc(causes[b], isNamed), "the cause is not named: %s", report)
	for _, cause := range append(slices.Concat(slices.Collect(maps.Values(causes))...), unknownCause) {
		require.False(t, isNamed(cause) && !slices.Contains(causes[b], cause), "a wrong cause is named, %q: %s", cause, report)
	}
}

// runCase is the test that a user would write.
func runCase(t *testing.T, s *style, b bug, c check) {
	p, root := s.program(b), t.TempDir()
	machine := func() fsm.StateMachine {
		dir := ""
		if s.isDurable || s.name == "files" {
			var err error
			dir, err = os.MkdirTemp(root, "")
			must(err)
		}
		m, err := p.open(dir)
		must(err)
		return m
	}
	opts := optionsOf(p, c)
	if c.kind == "Simulate" {
		rafttest.Simulate(t, 1, machine, opts...)
		return
	}
	synctest.Test(t, func(t *testing.T) {
		var g *rafttest.Group
		if s.isDurable {
			g = rafttest.NewDurable(t, 3, p.open, opts...)
		} else {
			g = rafttest.New(t, 3, machine, opts...)
		}
		awaited.Store(g.Node(g.Leader()))
		if p.ask != nil {
			require.NoError(t, p.ask(t.Context(), g.Node("n1")))
		}
		if c.kind == "Chaos" {
			g.Chaos(1, 3*time.Second)
			return
		}
		r := rand.New(rand.NewPCG(1, 1))
		for i := range 40 {
			if i == 25 {
				g.Restart("n2")
			}
			_, err := g.Node("n1").Apply(within(t, time.Minute), p.encode(anyCommand(r)))
			if err != nil && b != panics {
				g.SameState()
				t.Fatal(err)
			}
			time.Sleep(50 * time.Millisecond)
		}
		g.SameState()
	})
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func optionsOf(p program, c check) []rafttest.Option {
	opts := []rafttest.Option{
		rafttest.WithSessions(), rafttest.WithStrictChecks(),
		rafttest.WithCommands(func(r *rand.Rand) []byte { return p.encode(anyCommand(r)) }),
		rafttest.WithModel(func() rafttest.Model {
			return func(_ raft.Entry, result any) error {
				if p.count(result) < 0 {
					return errors.New("no count is negative")
				}
				return nil
			}
		}),
		rafttest.WithOptions(func(o *node.Options) {
			o.Logger, o.Snapshot.Entries, o.Snapshot.TrailingEntries = slog.New(slog.DiscardHandler), 10, 5
			if c.withWitness {
				o.Peers[2].Priority, o.Witness = raft.Witness, o.ID == "n3"
			}
		}),
	}
	if c.withState {
		opts = append(opts, rafttest.WithState(p.state))
	}
	return opts
}

// A snapshot's time can be later than that of the last command, so one member may lack data that the others still have.
func TestDataExpiresAfterTheLastCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, func() fsm.StateMachine { return &expiring{items: map[string]item{}} })
		for key := range 30 { // more keys than rafttest repeats
			g.Apply(fmt.Append(nil, "add ", key))
		}
		time.Sleep(time.Second)
		g.Restart(g.Leader()) // the next leader appends an entry with the present time
		leader := g.Leader()
		_, err := g.Node(leader).Snapshot(t.Context())
		require.NoError(t, err)
		g.Restart(leader)

		g.SameState()

		require.Empty(t, g.Machine(leader).(*expiring).clone())
	})
}

package history_test

import (
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/test/internal/history"
)

var (
	countFlag   = flag.Uint64("histories", 2, "how many histories TestHistories plays on each system")
	fromFlag    = flag.Uint64("from", 1, "the first seed")
	freshFlag   = flag.Bool("fresh", false, "draw the first seed from the clock")
	printFlag   = flag.Bool("print", false, "print the histories that pass, too")
	onlyFlag    = flag.String("only", "", "the operations to draw from on the cluster, disks, storage, releases or overload, with commas")
	logsFlag    = flag.Bool("logs", false, "print the members' logs")
	raftctlFlag = flag.String("raftctl", "", "that program, so that a recovery need not build it")
)

// These hold for all systems.
const (
	heartbeat = time.Second / 3
	callTime  = 20 * time.Second // for calls that wait for a leader until their context ends
)

var snapshots = node.SnapshotPolicy{Entries: 16, TrailingEntries: 2}

func logger(t *testing.T) *slog.Logger {
	if *logsFlag {
		return slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	return slog.New(slog.DiscardHandler)
}

type system struct {
	name string
	// events are the operations and faults that its histories have.
	events   []string
	history  func(t *testing.T, seed uint64, only []string) history.Result
	long     uint64 // how many histories TestLongHistories plays
	complete int    // from so many on, every operation must take place
}

var systems = []system{
	{"hosts", history.Operations(history.Traits{}), playOn(openHosts), 40, 40},
	{"autopilots", history.Operations(history.Traits{Unattended: true}), playOn(openPilots), 40, 40},
	{"cluster", history.Operations(history.Traits{Directed: true}), playOn(openCluster), 15, 300},
	{"disks", history.Operations(history.Traits{Directed: true, Disks: true}), playOn(openDisks), 2, 500},
	{"databases", history.DatabaseEvents(), playDatabases, 12, 40},
	{"storage", history.StorageEvents(), playStorage, 30, 300},
	{"releases", history.ReleasesEvents(), playReleases, 12, 12},
	{"overload", history.OverloadEvents(history.Typed), playOverload(history.Typed), 12, 100},
	{"plainload", history.OverloadEvents(history.Plain), playOverload(history.Plain), 4, 100},
	{"durableload", history.OverloadEvents(history.Durable), playOverload(history.Durable), 4, 100},
}

func playOn(open func(*testing.T, uint64, history.Program) history.System) func(*testing.T, uint64, []string) history.Result {
	return func(t *testing.T, seed uint64, only []string) history.Result {
		return history.Play(seed, func(p history.Program) history.System { return open(t, seed, p) }, only...)
	}
}

func playDatabases(t *testing.T, seed uint64, only []string) history.Result {
	return history.PlayDatabases(seed, t.TempDir(), logger(t), only...)
}

func playStorage(t *testing.T, seed uint64, only []string) history.Result {
	return history.PlayStorage(seed, t.TempDir(), logger(t), only...)
}

func playReleases(t *testing.T, seed uint64, only []string) history.Result {
	return history.PlayReleases(seed, t.TempDir(), logger(t), only...)
}

func playOverload(machine history.MachineKind) func(*testing.T, uint64, []string) history.Result {
	return func(t *testing.T, seed uint64, only []string) history.Result {
		return history.PlayOverload(seed, machine, t.TempDir(), logger(t), only...)
	}
}

// TestMain keeps the directories in memory if there is room. Real syncs would take long, and so
// would frequent collections of a heap this small.
func TestMain(m *testing.M) {
	kv.HasTestEngine.Store(true)
	debug.SetGCPercent(400)
	const memory = "/dev/shm"
	if free, err := vfs.OS().Free(memory); err == nil && free > 4<<30 && os.Getenv("TMPDIR") == "" {
		_ = os.Setenv("TMPDIR", memory) // otherwise the tests are only slower
	}
	m.Run()
	removeRaftctl()
}

func TestHistories(t *testing.T) {
	slow.Test(t)
	from := *fromFlag
	if *freshFlag {
		from = uint64(time.Now().Unix()) * 1000
	}
	for _, s := range systems {
		s.playAll(t, from, *countFlag)
	}
}

func TestLongHistories(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("plays many histories: set JRAFT_LONG=1")
	}
	for _, s := range systems {
		s.playAll(t, 1, s.long)
	}
}

// The goroutines decide whether this history meets the limit, which it does in about one run of twelve.
func TestBatchThatSuddenlyTakesLong(t *testing.T) {
	slow.Test(t)
	playUntil(t, "durableload", 1799102622027, checkers.UnmeasuredBatch.String())
}

// A joint configuration puts the majority of g3 on machines that are being lost, in about one run of three.
func TestMoveOntoMachinesThatAreBeingLost(t *testing.T) {
	slow.Test(t)
	playUntil(t, "disks", 1799432516017, history.MovedOntoLostMachines)
}

// playUntil repeats the history of a seed until it has had the event.
func playUntil(t *testing.T, name string, seed uint64, event string) {
	s := systems[slices.IndexFunc(systems, func(s system) bool { return s.name == name })]
	totals := map[string]int{}
	for run := 0; totals[event] == 0 && !t.Failed(); run++ {
		if run == 40 {
			t.Skipf("no run has had this event: %s", event)
		}
		t.Run(fmt.Sprint(run), func(t *testing.T) { s.playSeeds(t, seed, 1, totals) })
	}
}

// playAll plays count histories. If they should cover every operation, but miss one by chance, it goes on with the next seeds.
// The rarest operation takes place in about one history of twenty.
func (s system) playAll(t *testing.T, from, count uint64) {
	const patience = 300
	totals := map[string]int{}
	for ; ; from += count {
		before := totals["histories"]
		t.Run(s.name, func(t *testing.T) { s.playSeeds(t, from, count, totals) })
		missing := slices.DeleteFunc(slices.Clone(s.events), func(name string) bool { return totals[name] > 0 })
		switch played := totals["histories"]; {
		case played < s.complete || *onlyFlag != "" || len(missing) == 0:
			return
		case played >= patience || played == before:
			t.Errorf("on %s, these operations never took place in %d histories: %q", s.name, played, missing)
			return
		}
	}
}

// playSeeds adds to totals what its histories have covered.
func (s system) playSeeds(t *testing.T, from, count uint64, totals map[string]int) {
	var mu sync.Mutex
	t.Cleanup(func() { report(t, totals) })
	for seed := from; seed < from+count; seed++ {
		bubble.Run(t, fmt.Sprint(seed), func(t *testing.T) {
			counts := s.play(t, seed)
			mu.Lock()
			defer mu.Unlock()
			totals["histories"]++
			for name, n := range counts {
				totals[name] += n
			}
		})
	}
}

func (s system) play(t *testing.T, seed uint64) map[string]int {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("replay: go -C test test ./internal/history -run 'TestHistories/%s' -from %d -histories 1 "+
				"-only '%s' -count 20 -failfast", s.name, seed, *onlyFlag)
		}
	})
	only := strings.FieldsFunc(*onlyFlag, func(r rune) bool { return r == ',' })
	r := s.history(t, seed, only)
	if len(r.Failures) > 0 || *printFlag {
		t.Logf("the history of seed %d on %s:\n%s", seed, s.name, strings.Join(r.Lines, "\n"))
	}
	for _, f := range r.Failures {
		t.Errorf("BROKEN in seed %d: %s: %s", seed, f.Checker, f.Text)
	}
	return r.Counts
}

// report says what the histories have covered.
func report(t *testing.T, totals map[string]int) {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(totals)) {
		parts = append(parts, fmt.Sprintf("%s: %d", name, totals[name]))
	}
	t.Log(strings.Join(parts, "; "))
}

package matrix

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var (
	cellsFlag    = flag.String("cells", "", "play the cells whose names match this regular expression, instead of those that have ever failed")
	unmendedFlag = flag.Bool("unmended", false, "also play the cells that are known to fail")
	logsFlag     = flag.Bool("logs", false, "print the steps of each cell, and the logs of its members")
	childFlag    = flag.String("child", "", "play this cell in this process; TestMatrix sets it")
)

// TestMatrix plays each cell in a process of its own, because a cell may end with members that hang, or with a panic.
func TestMatrix(t *testing.T) {
	slow.Test(t)
	if *childFlag != "" {
		playAsChild(t, *childFlag)
	}
	chosen := pastFailures()
	if *cellsFlag != "" {
		chosen = cellsMatching(*cellsFlag)
	}
	require.NotEmpty(t, chosen, "no cell matches -cells")
	var total tally
	t.Cleanup(func() { t.Log(&total) })
	for _, c := range chosen {
		t.Run(c.name(), func(t *testing.T) {
			if reason := whyUnmended(c); reason != "" && !*unmendedFlag {
				t.Skip(reason)
			}
			t.Parallel()
			r, cost := playInChild(t, c)
			verdict := judge(t, c, r)
			t.Logf("%s %s; %s; %v of processor time", verdict, c.name(), r.Summary, cost.Round(10*time.Millisecond))
			total.add(verdict, cost)
		})
	}
}

// judge fails the test for each alarm that has no excuse, and returns "passed", "excused" or "failed".
func judge(t *testing.T, c cell, r result) string {
	verdict := "passed"
	for _, kind := range slices.Sorted(maps.Keys(r.Alarms)) {
		e := excuseFor(c, kind, r.Alarms[kind])
		if e == nil {
			t.Errorf("%s: %s", kind, r.Alarms[kind])
			continue
		}
		verdict = "excused"
		t.Logf("%s, but %s says: %s", kind, e.page, e.quote)
	}
	if !t.Failed() {
		return verdict
	}
	t.Logf("\n%s\nreplay: go -C test test ./matrix -run TestMatrix -v -logs -unmended -cells '^%s$'", strings.Join(r.Steps, "\n"), c.name())
	return "failed"
}

type tally struct {
	mu       sync.Mutex
	verdicts []string
	cost     time.Duration
}

func (t *tally) add(verdict string, cost time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.verdicts = append(t.verdicts, verdict)
	t.cost += cost
}

func (t *tally) String() string {
	counts := map[string]int{}
	for _, v := range t.verdicts {
		counts[v]++
	}
	return fmt.Sprintf("%d cells passed, %d were excused and %d failed, in %v of processor time",
		counts["passed"], counts["excused"], counts["failed"], t.cost.Round(time.Second))
}

// playInChild returns the result of a cell, and the processor time that it has taken.
func playInChild(t *testing.T, c cell) (result, time.Duration) {
	program, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), program, "-test.run=^TestMatrix$", "-child="+c.name(), fmt.Sprint("-logs=", *logsFlag))
	// With one thread, the number of cores has no influence on the order of the goroutines.
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400")
	cmd.Dir = t.TempDir()
	var logs bytes.Buffer
	cmd.Stderr = &logs
	out, err := cmd.Output()
	require.NotNil(t, cmd.ProcessState, "start the cell's process: %v", err)
	var r result
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	if err != nil {
		r = result{Alarms: map[alarm]string{crashed: err.Error()}, Steps: []string{string(out), logs.String()}}
	} else if *logsFlag {
		t.Log("\n" + logs.String())
	}
	return r, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}

// playAsChild plays a cell in the working directory, prints its result, and exits without stopping the members.
func playAsChild(t *testing.T, name string) {
	cells := cellsMatching("^" + regexp.QuoteMeta(name) + "$")
	require.Len(t, cells, 1)
	dir, err := os.Getwd()
	require.NoError(t, err)
	logger := slog.New(slog.DiscardHandler)
	if *logsFlag {
		logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	// Members draw the seeds of their election timers from crypto/rand.
	cryptotest.SetGlobalRandom(t, 1)
	var seconds atomic.Int64
	go exitIfStill(&seconds)
	bubble.Test(t, func(t *testing.T) {
		go func() {
			for range time.Tick(time.Second) {
				seconds.Add(1)
			}
		}()
		r := newWorld(cells[0], dir, logger).play()
		require.NoError(t, json.NewEncoder(os.Stdout).Encode(r))
		os.Exit(0)
	})
}

// standstill is the real time after which a cell is given up if not one virtual second has passed. Such a second takes
// about a millisecond, so no load on the machine comes near this limit.
const standstill = 2 * time.Minute

// exitIfStill ends the process if virtual time stands still, as it does while a goroutine spins or waits for a mutex.
func exitIfStill(seconds *atomic.Int64) {
	for seen := int64(-1); seen != seconds.Load(); time.Sleep(standstill) {
		seen = seconds.Load()
	}
	fmt.Fprintln(os.Stderr, "virtual time stands still")
	_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 1)
	os.Exit(3)
}

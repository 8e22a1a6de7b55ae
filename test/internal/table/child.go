// Package table is the kit of the suites that play a table of cells on real members in virtual time: test/matrix and
// test/careless. It has the process in which a cell runs, the cell's report, a network and disks, and a state machine with a
// record of its writes.
package table

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	logsFlag  = flag.Bool("logs", false, "print the steps of each cell, and the logs of its members")
	childFlag = flag.String("child", "", "play this cell in this process; the table's test sets it")
)

// Tally counts the verdicts of a table.
type Tally struct {
	mu       sync.Mutex
	verdicts []string
	cost     time.Duration
}

// Add counts a cell whose verdict is "passed", "excused" or "failed".
func (t *Tally) Add(verdict string, cost time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.verdicts = append(t.verdicts, verdict)
	t.cost += cost
}

// String returns the counts as a sentence.
func (t *Tally) String() string {
	counts := map[string]int{}
	for _, v := range t.verdicts {
		counts[v]++
	}
	return fmt.Sprintf("%d cells passed, %d were excused and %d failed, in %v of processor time",
		counts["passed"], counts["excused"], counts["failed"], t.cost.Round(time.Second))
}

// PlayInChild plays a cell in a process of its own, in which the named test must call [PlayIfChild]. It returns the result,
// and the processor time that it has taken.
func PlayInChild(t *testing.T, test, cell string) (Result, time.Duration) {
	program, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), program, "-test.run=^"+test+"$", "-child="+cell, fmt.Sprint("-logs=", *logsFlag))
	// With one thread, the number of cores has no influence on the order of the goroutines.
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400")
	cmd.Dir = t.TempDir()
	var logs bytes.Buffer
	cmd.Stderr = &logs
	out, err := cmd.Output()
	require.NotNil(t, cmd.ProcessState, "start the cell's process: %v", err)
	var r Result
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	if err != nil {
		r = Result{Alarms: map[Alarm]string{Crashed: err.Error()}, Steps: []string{string(out), logs.String()}}
	} else if *logsFlag {
		t.Log("\n" + logs.String())
	}
	return r, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}

// PlayIfChild does nothing unless [PlayInChild] has started this process. Then it plays the cell in virtual time and in the
// working directory, prints its result, and calls exit without stopping the members.
func PlayIfChild(t *testing.T, exit func(code int), play func(cell, dir string, logger *slog.Logger) Result) {
	if *childFlag == "" {
		return
	}
	dir, err := os.Getwd()
	require.NoError(t, err)
	logger := slog.New(slog.DiscardHandler)
	if *logsFlag {
		logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	// Members draw the seeds of their election timers from crypto/rand.
	cryptotest.SetGlobalRandom(t, 1)
	var seconds atomic.Int64
	go exitIfStill(&seconds, exit)
	synctest.Test(t, func(t *testing.T) {
		go func() {
			for range time.Tick(time.Second) {
				seconds.Add(1)
			}
		}()
		r := play(*childFlag, dir, logger)
		require.NoError(t, json.NewEncoder(os.Stdout).Encode(r))
		exit(0)
	})
}

// standstill is the real time after which a cell is given up if not one virtual second has passed. Such a second takes
// about a millisecond, so no load on the machine comes near this limit.
const standstill = 2 * time.Minute

// exitIfStill ends the process if virtual time stands still, as it does while a goroutine spins or waits for a mutex.
func exitIfStill(seconds *atomic.Int64, exit func(code int)) {
	for seen := int64(-1); seen != seconds.Load(); time.Sleep(standstill) {
		seen = seconds.Load()
	}
	fmt.Fprintln(os.Stderr, "virtual time stands still")
	_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 1)
	exit(3)
}

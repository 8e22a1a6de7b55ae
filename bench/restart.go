package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

const (
	// restartCommand is the subcommand that measures the restart of a Host whose groups must replay their logs.
	restartCommand = "restart"
	// restartHostCommand runs that Host once, in a child process.
	restartHostCommand = "restart-host"
)

// These are the things that a child process of restartCommand can do.
const (
	modeFill  = "fill"  // write the logs
	modeQuick = "quick" // replay them into state machines that compute a checksum of each command
	modeStuck = "stuck" // the same, but the state machines wait until the memory has been measured
)

// restartJob is the input of a child process.
type restartJob struct {
	Dir, Mode               string
	Groups, Commands, Bytes int
}

// restartResult is the output of a child process.
type restartResult struct {
	// Took is the time from opening the Host until all commands are applied.
	Took time.Duration
	// CPU is that of the whole process. The parent fills it in.
	CPU time.Duration
	// Held is the live heap and the stacks while the state machines are stuck.
	Held uint64
	// PeakLive is the most live heap that a collection has found, and PeakMapped the most memory that Go has had from the
	// operating system, which includes garbage.
	PeakLive, PeakMapped uint64
}

// restartBenchmark has the flags of restartCommand.
type restartBenchmark struct {
	groups, rounds int
	logs, modes    []string
	baseline       string
	dirs           testbed.Dirs
}

func parseRestart(args []string, usage io.Writer) (*restartBenchmark, error) {
	b := &restartBenchmark{}
	f := flag.NewFlagSet(restartCommand, flag.ContinueOnError)
	f.SetOutput(usage)
	f.IntVar(&b.groups, "groups", 1000, "how many the Host has")
	f.IntVar(&b.rounds, "rounds", 3, "how often to measure everything; the table has medians")
	logs := f.String("logs", "16384x64", "what each group has to replay: a `list` of BYTESxCOMMANDS")
	modes := f.String("machines", modeQuick+","+modeStuck, "the kinds of state machines")
	f.StringVar(&b.baseline, "baseline", "", "also measure this `program`, which is bench as built with another version")
	b.dirs.DefineFlag(f)
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	b.logs, b.modes = strings.Split(*logs, ","), strings.Split(*modes, ",")
	isUnknown := func(mode string) bool { return mode != modeQuick && mode != modeStuck }
	if f.NArg() > 0 || b.groups < 1 || b.rounds < 1 || slices.ContainsFunc(b.modes, isUnknown) {
		return nil, errors.New("need -groups and -rounds of 1 or more, -machines of quick or stuck, and no other arguments")
	}
	return b, b.dirs.Check()
}

func runRestart(args []string, out, progress io.Writer) error {
	b, err := parseRestart(args, progress)
	if err != nil {
		return err
	}
	table := testbed.TableHeader("log of each group", "state machines", "system", "until all is applied", "CPU time",
		"held, MiB", "peak of the live heap, MiB", "peak of the process, MiB")
	for _, log := range b.logs {
		rows, err := b.measureLog(log, progress)
		if err != nil {
			return err
		}
		table += rows
	}
	_, err = fmt.Fprintf(out, "%s groups; %s\n\n%s", thousands(float64(b.groups)), describeMachine(b.dirs), table)
	return err
}

// measureLog writes logs of one shape, restarts each system on them in turn, and returns the rows of the table.
func (b *restartBenchmark) measureLog(log string, progress io.Writer) (rows string, err error) {
	job := restartJob{Mode: modeFill, Groups: b.groups}
	if _, err := fmt.Sscanf(log, "%dx%d", &job.Bytes, &job.Commands); err != nil || job.Bytes < 0 || job.Commands < 1 {
		return "", fmt.Errorf("%q is no log, need BYTESxCOMMANDS, like 128x1000", log)
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	dirs, err := b.dirs.MkdirTemp("jraft-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, dirs.RemoveAll()) }()
	job.Dir = dirs.Of(0)
	// The baseline writes the logs, because it may not be able to read those of a later version.
	if _, err := job.runIn(cmp.Or(b.baseline, self)); err != nil {
		return "", err
	}
	programs, names := map[string]string{systems.NameJraft: self}, []string{systems.NameJraft}
	if b.baseline != "" {
		programs[systems.NameBaseline], names = b.baseline, append(names, systems.NameBaseline)
	}
	for _, job.Mode = range b.modes {
		results, order := map[string][]restartResult{}, slices.Clone(names)
		for round := 1; round <= b.rounds; round++ {
			for _, name := range order {
				r, err := job.runIn(programs[name])
				if err != nil {
					return "", err
				}
				fmt.Fprintf(progress, "%s, %s, round %d of %d: %s took %v, and %v of CPU time\n", log, job.Mode, round,
					b.rounds, name, r.Took.Round(time.Millisecond), r.CPU.Round(time.Millisecond))
				results[name] = append(results[name], r)
			}
			slices.Reverse(order)
		}
		for _, name := range names {
			rows += job.row(name, results[name])
		}
	}
	return rows, nil
}

// runIn lets a child process do the job.
func (j restartJob) runIn(program string) (r restartResult, err error) {
	input, err := json.Marshal(j)
	if err != nil {
		return r, err
	}
	child := exec.Command(program, restartHostCommand, string(input))
	child.Stderr = os.Stderr
	output, err := child.Output()
	if err != nil {
		return r, fmt.Errorf("%s, %s: %w", program, j.Mode, err)
	}
	err = json.Unmarshal(output, &r)
	r.CPU = child.ProcessState.UserTime() + child.ProcessState.SystemTime()
	return r, err
}

func (j restartJob) row(system string, results []restartResult) string {
	median := func(value func(restartResult) float64) float64 {
		var values []float64
		for _, r := range results {
			values = append(values, value(r))
		}
		return testbed.Median(values)
	}
	seconds := func(value func(restartResult) time.Duration) string {
		return fmt.Sprintf("%.2f s", median(func(r restartResult) float64 { return value(r).Seconds() }))
	}
	mebibytes := func(value func(restartResult) uint64) string {
		return thousands(median(func(r restartResult) float64 { return float64(value(r)) / (1 << 20) }))
	}
	var took, cpu, held string
	if j.Mode == modeStuck {
		held = mebibytes(func(r restartResult) uint64 { return r.Held })
	} else {
		took = seconds(func(r restartResult) time.Duration { return r.Took })
		cpu = seconds(func(r restartResult) time.Duration { return r.CPU })
	}
	return testbed.TableRow(strconv.Itoa(j.Commands)+" x "+thousands(float64(j.Bytes))+" bytes", j.Mode, system, took, cpu, held,
		mebibytes(func(r restartResult) uint64 { return r.PeakLive }),
		mebibytes(func(r restartResult) uint64 { return r.PeakMapped }))
}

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
	modes := f.String("machines", systems.RestartQuick+","+systems.RestartStuck, "the kinds of state machines")
	f.StringVar(&b.baseline, "baseline", "", "also measure this `program`, which is bench as built with another version")
	b.dirs.DefineFlag(f)
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	b.logs, b.modes = strings.Split(*logs, ","), strings.Split(*modes, ",")
	isUnknown := func(mode string) bool { return mode != systems.RestartQuick && mode != systems.RestartStuck }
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
	job := systems.RestartJob{Mode: systems.RestartFill, Groups: b.groups}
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
	if _, err := runRestartJob(cmp.Or(b.baseline, self), job); err != nil {
		return "", err
	}
	programs, names := map[string]string{systems.NameJraft: self}, []string{systems.NameJraft}
	if b.baseline != "" {
		programs[systems.NameBaseline], names = b.baseline, append(names, systems.NameBaseline)
	}
	for _, job.Mode = range b.modes {
		results, order := map[string][]systems.RestartResult{}, slices.Clone(names)
		for round := 1; round <= b.rounds; round++ {
			for _, name := range order {
				r, err := runRestartJob(programs[name], job)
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
			rows += restartRow(job, name, results[name])
		}
	}
	return rows, nil
}

// runRestartJob lets a child process do the job.
func runRestartJob(program string, j systems.RestartJob) (r systems.RestartResult, err error) {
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

func restartRow(j systems.RestartJob, system string, results []systems.RestartResult) string {
	median := func(value func(systems.RestartResult) float64) float64 {
		var values []float64
		for _, r := range results {
			values = append(values, value(r))
		}
		return testbed.Median(values)
	}
	seconds := func(value func(systems.RestartResult) time.Duration) string {
		return fmt.Sprintf("%.2f s", median(func(r systems.RestartResult) float64 { return value(r).Seconds() }))
	}
	mebibytes := func(value func(systems.RestartResult) uint64) string {
		return thousands(median(func(r systems.RestartResult) float64 { return float64(value(r)) / (1 << 20) }))
	}
	var took, cpu, held string
	if j.Mode == systems.RestartStuck {
		held = mebibytes(func(r systems.RestartResult) uint64 { return r.Held })
	} else {
		took = seconds(func(r systems.RestartResult) time.Duration { return r.Took })
		cpu = seconds(func(r systems.RestartResult) time.Duration { return r.CPU })
	}
	return testbed.TableRow(strconv.Itoa(j.Commands)+" x "+thousands(float64(j.Bytes))+" bytes", j.Mode, system, took, cpu, held,
		mebibytes(func(r systems.RestartResult) uint64 { return r.PeakLive }),
		mebibytes(func(r systems.RestartResult) uint64 { return r.PeakMapped }))
}

// Width measures the CPU time of each feature beside its baseline, at two sizes. It prints a table in Markdown.
// bench/README.md describes the method.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// measureCommand is the subcommand with which the benchmark starts a process for one row and size.
const measureCommand = "measure"

func main() {
	if len(os.Args) > 1 && os.Args[1] == measureCommand {
		serve(os.Stdin, os.Stdout)
		return
	}
	if err := run(os.Args[1:], os.Stdout, os.Stderr); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "width:", err)
		}
		os.Exit(1)
	}
}

type benchmark struct {
	request
	rounds int
	// programs has this program, and perhaps that of an earlier commit.
	programs []string
}

func run(args []string, out, help io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	b := benchmark{programs: []string{self}}
	f := flag.NewFlagSet("width", flag.ContinueOnError)
	f.SetOutput(help)
	names := f.String("rows", strings.Join(rowNames(), ","), "the `names` of the rows to measure, with commas; NAME:SIZE measures only that size")
	f.IntVar(&b.rounds, "rounds", 5, "how often to measure each row; the table has medians")
	f.DurationVar(&b.Time, "time", 100*time.Millisecond, "the least CPU time of one measurement")
	f.StringVar(&b.Dir, "dir", "/dev/shm", "`directory` for data, preferably in memory")
	f.StringVar(&b.Profile, "cpuprofile", "", "write a profile of the last row's feature to this `file`")
	earlier := f.String("baseline", "", "also measure this `program`, from build-baseline COMMIT width")
	if err := f.Parse(args); err != nil {
		return err
	}
	if f.NArg() > 0 || b.rounds < 1 || b.Time <= 0 {
		return errors.New("need positive numbers, and no arguments besides flags; -help lists them")
	}
	cells, err := selectCells(*names)
	if err != nil {
		return err
	}
	columns := []string{"row", "size", "CPU time", "allocations", "baseline", "its CPU time", "ratio"}
	if *earlier != "" {
		b.programs = append(b.programs, *earlier)
		columns = append(columns, "earlier commit", "ratio to it")
	}
	fmt.Fprint(out, testbed.TableHeader(columns...))
	for _, c := range cells {
		results, err := b.measure(c)
		if err != nil {
			return fmt.Errorf("%s:%d: %w", c.name, c.size, err)
		}
		fmt.Fprint(out, c.format(results))
	}
	return nil
}

// cell is a row at one size.
type cell struct {
	row
	size int
}

func selectCells(list string) (cells []cell, _ error) {
	for item := range strings.SplitSeq(list, ",") {
		name, sizeText, hasSize := strings.Cut(strings.TrimSpace(item), ":")
		i := slices.Index(rowNames(), name)
		if i < 0 {
			return nil, fmt.Errorf("there is no row %q, only %s", name, strings.Join(rowNames(), ", "))
		}
		if !hasSize {
			cells = append(cells, cell{rows[i], rows[i].sizes[0]}, cell{rows[i], rows[i].sizes[1]})
			continue
		}
		size, err := strconv.Atoi(sizeText)
		if err != nil || size < 1 {
			return nil, fmt.Errorf("%q needs a positive number of %s after the colon", item, rows[i].unit)
		}
		cells = append(cells, cell{rows[i], size})
	}
	return cells, nil
}

// measure returns the rounds of each program. The programs take turns, so that a disturbance affects both alike.
func (b *benchmark) measure(c cell) (results [][]result, err error) {
	processes := make([]process, len(b.programs))
	defer func() {
		for i := range processes {
			err = errors.Join(err, processes[i].stop())
		}
	}()
	err = testbed.Together(len(processes), func(i int) error {
		r := b.request
		r.Row, r.Size = c.name, c.size
		if i > 0 {
			r.Profile = ""
		}
		return processes[i].start(b.programs[i], r)
	})
	results = make([][]result, len(processes))
	for round := 0; round < b.rounds && err == nil; round++ {
		for _, i := range rand.Perm(len(processes)) {
			measured, failure := processes[i].ask(request{})
			results[i], err = append(results[i], measured), errors.Join(err, failure)
		}
	}
	return results, err
}

// format returns the cell's line of the table. A ratio is the median of the rounds' ratios.
func (c cell) format(results [][]result) string {
	now := results[0]
	median := func(of func(round int) float64) float64 {
		var values []float64
		for round := range now {
			values = append(values, of(round))
		}
		return testbed.Median(values)
	}
	micros := func(of func(int) float64) string { return fmt.Sprintf("%.1f µs", median(of)) }
	ratio := func(a, b func(int) float64) string {
		return fmt.Sprintf("%.2f", median(func(i int) float64 { return a(i) / b(i) }))
	}
	feature := func(i int) float64 { return now[i].Feature.Micros }
	baseline := func(i int) float64 { return now[i].Baseline.Micros }
	texts := []string{
		c.name, c.unit + ": " + testbed.Thousands(int64(c.size)), micros(feature),
		fmt.Sprintf("%.0f", median(func(i int) float64 { return now[i].Feature.Allocations })),
		c.baseline, micros(baseline), ratio(feature, baseline),
	}
	if len(results) > 1 {
		earlier := func(i int) float64 { return results[1][i].Feature.Micros }
		texts = append(texts, micros(earlier), ratio(feature, earlier))
	}
	return testbed.TableRow(texts...)
}

// process is the benchmark's handle on a process that runs [serve].
type process struct {
	command  *exec.Cmd
	dir      string
	requests io.WriteCloser
	answers  *json.Decoder
}

// start returns when the process has warmed up. Call stop even after an error.
func (p *process) start(program string, r request) (err error) {
	if p.dir, err = os.MkdirTemp(r.Dir, "jraft-width-"); err != nil {
		return fmt.Errorf("%w; name a directory with -dir", err)
	}
	p.command = exec.Command(program, measureCommand)
	if p.requests, err = p.command.StdinPipe(); err != nil {
		return err
	}
	out, err := p.command.StdoutPipe()
	if err != nil {
		return err
	}
	r.Dir, p.answers, p.command.Stderr = p.dir, json.NewDecoder(out), os.Stderr
	if err = p.command.Start(); err == nil {
		_, err = p.ask(r)
	}
	return err
}

func (p *process) ask(q request) (r result, err error) {
	if err := errors.Join(json.NewEncoder(p.requests).Encode(q), p.answers.Decode(&r)); err != nil {
		return r, fmt.Errorf("%s has ended: %w", p.command.Path, err)
	}
	return r, nil
}

func (p *process) stop() (err error) {
	if p.command != nil && p.command.Process != nil {
		err = errors.Join(p.requests.Close(), p.command.Wait())
	}
	return errors.Join(err, os.RemoveAll(p.dir))
}

// Mixed measures writes beside reports, pages and short queries: in memory, on disk, and on a model of a slow disk. It
// prints a table in Markdown. bench/README.md describes the method.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"time"
)

// groupCommand is the subcommand with which the benchmark starts a group.
const groupCommand = "group"

func main() {
	var err error
	if len(os.Args) > 1 && os.Args[1] == groupCommand {
		err = serve(context.Background(), os.Stdin, os.Stdout)
	} else {
		err = run(os.Args[1:], os.Stdout, os.Stderr)
	}
	if err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "mixed:", err)
		}
		os.Exit(1)
	}
}

type benchmark struct {
	setup
	rounds int
	// programs has this program, and perhaps the baseline.
	programs      []string
	out, progress io.Writer
}

func run(args []string, out, progress io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	b := benchmark{programs: []string{self}, out: out, progress: progress}
	f := flag.NewFlagSet("mixed", flag.ContinueOnError)
	f.SetOutput(progress)
	f.IntVar(&b.Records, "records", 400_000, "how many orders to load")
	f.IntVar(&b.rounds, "rounds", 3, "how often to measure each row; the table has medians")
	f.DurationVar(&b.Time, "time", 3*time.Second, "how long to measure a row in each round")
	f.StringVar(&b.Dir, "dir", os.TempDir(), "`directory` for data")
	baseline := f.String("baseline", "", "also measure this `program`, from build-baseline COMMIT mixed")
	if err := f.Parse(args); err != nil {
		return err
	}
	if f.NArg() > 0 || min(b.Records, b.rounds) < 1 || b.Time <= 0 {
		return errors.New("need positive numbers, and no arguments besides flags; -help lists them")
	}
	if *baseline != "" {
		b.programs = append(b.programs, *baseline)
	}
	fmt.Fprint(out, b.header())
	if err := b.measure(); err != nil {
		return err
	}
	b.OnDisk = true
	return b.measure()
}

// measure starts a group of each program, and prints the rows for its kind of state. The programs take turns, so that a
// disturbance affects both alike.
func (b *benchmark) measure() (err error) {
	var groups []*process
	for _, program := range b.programs {
		fmt.Fprintf(b.progress, "%s loads %d records\n", program, b.Records)
		p := &process{command: exec.Command(program, groupCommand)}
		defer func() { err = errors.Join(err, p.stop()) }()
		if err := p.start(b.setup); err != nil {
			return err
		}
		groups = append(groups, p)
	}
	for number, r := range rows {
		if (r.state != memory) != b.OnDisk {
			continue
		}
		results := make([][]result, len(groups))
		for range b.rounds {
			for _, i := range rand.Perm(len(groups)) {
				measured, err := groups[i].ask(number)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", r.state, r.name, err)
				}
				results[i] = append(results[i], measured)
			}
		}
		fmt.Fprint(b.out, r.format(results))
	}
	return nil
}

// process is the benchmark's handle on a group.
type process struct {
	command  *exec.Cmd
	dir      string
	requests io.WriteCloser
	answers  *json.Decoder
}

// start returns when the group has its records. Call stop even after an error.
func (p *process) start(s setup) (err error) {
	if p.dir, err = os.MkdirTemp(s.Dir, "jraft-mixed-"); err != nil {
		return err
	}
	if p.requests, err = p.command.StdinPipe(); err != nil {
		return err
	}
	out, err := p.command.StdoutPipe()
	if err != nil {
		return err
	}
	s.Dir, p.answers, p.command.Stderr = p.dir, json.NewDecoder(out), os.Stderr
	if err = p.command.Start(); err == nil {
		_, err = p.ask(s)
	}
	return err
}

func (p *process) ask(request any) (r result, err error) {
	if err := errors.Join(json.NewEncoder(p.requests).Encode(request), p.answers.Decode(&r)); err != nil {
		return r, fmt.Errorf("the group of %s has ended: %w", p.command.Path, err)
	}
	return r, nil
}

func (p *process) stop() (err error) {
	if p.command.Process != nil {
		err = errors.Join(p.requests.Close(), p.command.Wait())
	}
	return errors.Join(err, os.RemoveAll(p.dir))
}

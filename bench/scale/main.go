//go:build linux

// Scale estimates how many more requests a cluster serves than one group, from the CPU time of its busiest process.
// ../README.md describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// prepareTime limits the wait for all deployments to form.
const prepareTime = 3 * time.Minute

type options struct {
	processes, groups, clients, rounds, nice int
	length                                   time.Duration
	dir, baseline, cpuProfile                string
	// reserve returns free addresses on loopback.
	reserve func(n int) ([]string, error)
}

func main() {
	log.SetFlags(0)
	if len(os.Args) > 1 && os.Args[1] == serveCommand {
		log.Fatal(serve(os.Args[2:]))
	}
	var o options
	flag.IntVar(&o.processes, "processes", 9, "processes of the cluster and of the control, a multiple of 3")
	flag.IntVar(&o.groups, "groups", 64, "groups of the cluster")
	flag.IntVar(&o.clients, "clients", 128, "concurrent requests for each process")
	flag.IntVar(&o.rounds, "rounds", 5, "rounds, of which the table has the medians")
	flag.IntVar(&o.nice, "nice", 10, "how much lower the servers' priority is than that of the clients")
	flag.DurationVar(&o.length, "time", 3*time.Second, "length of one measurement")
	flag.StringVar(&o.dir, "dir", "", "`directory` for data; default: the temporary directory")
	flag.StringVar(&o.baseline, "baseline", "", "another build of this `program`, whose cluster is measured too")
	flag.StringVar(&o.cpuProfile, "cpuprofile", "", "after the rounds, write CPU profiles of all servers to files with this `prefix`")
	port := flag.Int("port", 26000, "the first of the ports on loopback, of which each process takes two")
	flag.Parse()
	o.reserve = portsFrom(*port)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, &o, os.Stdout, os.Stderr); err != nil {
		log.Fatal(err)
	}
}

// portsFrom hands out consecutive ports. The system might give a port of its own choice to a connection meanwhile.
func portsFrom(port int) func(int) ([]string, error) {
	return func(n int) (addrs []string, _ error) {
		for range n {
			l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
			if err != nil {
				return nil, fmt.Errorf("%w; choose another -port", err)
			}
			addrs, port = append(addrs, l.Addr().String()), port+1
			_ = l.Close() // nothing was sent
		}
		return addrs, nil
	}
}

func run(ctx context.Context, o *options, out, progress io.Writer) error {
	if min(o.processes, o.groups, o.clients, o.rounds) < 1 || o.processes%testbed.Members != 0 {
		return errors.New("-processes must be a positive multiple of 3, and -groups, -clients and -rounds at least 1")
	}
	dir, err := os.MkdirTemp(o.dir, "scale")
	if err != nil {
		return err
	}
	err = runIn(ctx, o, dir, out, progress)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w; the servers' logs and data stay in %s", err, dir)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func runIn(ctx context.Context, o *options, dir string, out, progress io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	clusterName := fmt.Sprintf("a cluster of %d groups on %d", o.groups, o.processes)
	var rows []*row
	var deployments []*deployment
	for i, plan := range []struct {
		name, program     string
		processes, groups int
		leases            bool
	}{
		{"one group on 3 processes", self, testbed.Members, 0, false},
		{fmt.Sprintf("the control: %d separate groups on %d", o.processes/testbed.Members, o.processes), self, o.processes, 0, false},
		{clusterName, self, o.processes, o.groups, false},
		{"the baseline's cluster", o.baseline, o.processes, o.groups, false},
		{"lease reads: one group on 3 processes", self, testbed.Members, 0, true},
		{"lease reads: " + clusterName, self, o.processes, o.groups, true},
	} {
		if plan.program == "" {
			continue
		}
		d := &deployment{groups: plan.groups, leases: plan.leases}
		defer d.stop()
		if err := d.start(o, plan.program, filepath.Join(dir, fmt.Sprint(i+1)), plan.processes); err != nil {
			return err
		}
		deployments, rows = append(deployments, d), append(rows, d.rows(plan.name)...)
	}
	fmt.Fprintln(progress, "waiting for the groups")
	preparing, cancel := context.WithTimeout(ctx, prepareTime)
	defer cancel()
	if err := testbed.Together(len(deployments), func(i int) error { return deployments[i].prepare(preparing) }); err != nil {
		return err
	}
	if err := measure(ctx, o, rows, progress); err != nil {
		return err
	}
	fmt.Fprint(out, table(rows))
	if o.cpuProfile == "" {
		return nil
	}
	for i, r := range rows {
		fmt.Fprintln(progress, "profiling", r.name)
		for _, method := range methods {
			if err := r.profile(ctx, o, method, fmt.Sprintf("%s-%d-%s", o.cpuProfile, i+1, method)); err != nil {
				return err
			}
		}
	}
	return nil
}

func measure(ctx context.Context, o *options, rows []*row, progress io.Writer) error {
	for round := range o.rounds {
		for m, method := range methods {
			for _, i := range rand.Perm(len(rows)) {
				r := rows[i]
				s, err := r.measure(ctx, o, method)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", r.name, method, err)
				}
				r.samples[m] = append(r.samples[m], s)
				fmt.Fprintf(progress, "round %d of %d: %s takes %.0f µs in %s\n", round+1, o.rounds, method, s.micros, r.name)
			}
		}
	}
	return nil
}

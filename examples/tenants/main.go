// Tenants shows a cluster that repairs itself. It builds ./server, which is the program to copy,
// and runs five processes of it on this machine. While clients write, and tenants come and go, it
// kills one process for good and starts a sixth. In the end it checks that no job is lost.
//
//	go run ./examples/tenants          # about half a minute
//	go run ./examples/tenants --keep   # then keeps running, for curl, raftctl and the web page
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	keep := flag.Bool("keep", false, "keep the cluster running afterwards, until Ctrl-C")
	flag.Parse()
	// Catch these signals, so that the demo can stop its child processes before it exits.
	ctx, stop := signal.NotifyContext(context.Background(),
		os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE)
	err := run(ctx, os.Stdout, *keep)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "tenants:", err)
		os.Exit(1)
	}
}

type demo struct {
	*machines
	out  io.Writer
	load *load
}

func run(ctx context.Context, out io.Writer, keep bool) (err error) {
	acting, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	m, err := newMachines(ctx, fail)
	if err != nil {
		return err
	}
	d := &demo{machines: m, out: out, load: newLoad(ctx, m)}
	defer func() {
		d.load.stop()
		m.close()
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("%w; the logs are in %s", err, m.dir)
		} else {
			err = errors.Join(err, os.RemoveAll(m.dir))
		}
	}()
	for _, act := range []func(context.Context) error{d.found, d.lose, d.grow, d.check} {
		if err := act(acting); err != nil {
			return err
		}
	}
	if keep {
		d.invite()
		<-ctx.Done()
	}
	return nil
}

func (d *demo) say(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

func (d *demo) found(ctx context.Context) error {
	d.say("Starting five processes in three zones, all with the same seeds.")
	for _, zone := range []string{"east", "north", "west", "east", "north"} {
		if err := d.start(zone); err != nil {
			return err
		}
	}
	d.say("Bootstrapping the cluster. That is the only command that an operator gives.")
	if err := d.request(ctx, "POST", "/raft/directory/bootstrap", nil); err != nil {
		return err
	}
	d.say("Creating %d tenants. Clients write to them through all processes, while other tenants\n"+
		"are created and deleted.", len(tenants))
	if err := d.load.start(); err != nil {
		return err
	}
	return d.settle(ctx)
}

func (d *demo) lose(ctx context.Context) error {
	d.say("\nKilling n1 for good. After %v of silence, its replicas are rebuilt elsewhere.", deadAfter)
	d.kill(d.running()[0])
	return d.settle(ctx)
}

func (d *demo) grow(ctx context.Context) error {
	d.say("\nStarting n6 with an empty directory. It joins, and gets its share.")
	if err := d.start("west"); err != nil {
		return err
	}
	return d.settle(ctx)
}

func (d *demo) check(ctx context.Context) error {
	if err := d.load.finish(); err != nil {
		return err
	}
	d.say("\nThe clients have enqueued %d jobs, and have created and deleted %d more tenants.",
		d.load.jobs.Load(), d.load.guests.Load())
	if err := retry(ctx, d.checkGuestsAreGone); err != nil {
		return err
	}
	d.say("Every job was enqueued exactly once, and no replica of a deleted tenant is left.")
	return nil
}

func (d *demo) invite() {
	all := d.running()
	d.say(`
The cluster runs until Ctrl-C. Its files are in %[1]s. Try:

  curl -X PUT %[2]s/tenants/mine
  curl -d payload=hello %[3]s/tenants/mine/jobs
  curl %[2]s/tenants/mine/jobs
  export RAFTCTL_ADDR=%[2]s/raft RAFTCTL_HEADER="Authorization: Bearer %[4]s"
  go run ./cmd/raftctl members

The page is at %[2]s/raft/. Sign in with any name, and the password %[4]s.`, d.dir, all[0].url, all[1].url, password)
}

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/jraft-go/jraft/placement"
)

// waitLimit is the timeout of each wait in the demo. Only a cluster that is stuck reaches it.
const waitLimit = 2 * time.Minute

type demo struct {
	*cluster
	out  io.Writer
	load *load
}

func runDemo(ctx context.Context, out io.Writer, args []string) (err error) {
	flags := flag.NewFlagSet("shards", flag.ExitOnError)
	shards := flags.Int("shards", 32, "`number` of shards")
	keep := flags.Bool("keep", false, "keep the cluster running afterwards, until Ctrl-C")
	_ = flags.Parse(args)
	if flags.NArg() > 0 || *shards < 1 {
		return errors.New("usage: shards [--keep] [--shards N], or shards serve --help")
	}
	acting, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c, err := newCluster(*shards, fail)
	if err != nil {
		return err
	}
	d := &demo{cluster: c, out: out, load: newLoad(ctx, c.layout)}
	defer func() {
		d.load.stop()
		c.close()
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("%w; the logs are in %s", err, c.dir)
		} else {
			err = errors.Join(err, os.RemoveAll(c.dir))
		}
	}()
	for _, act := range []func(context.Context) error{d.found, d.crash, d.grow, d.check} {
		if err := act(acting); err != nil {
			return err
		}
	}
	if *keep {
		d.invite()
		<-ctx.Done()
	}
	return nil
}

func (d *demo) say(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

func (d *demo) found(ctx context.Context) error {
	d.say("Starting n1, n2 and n3 with %d shards. Clients write through each process.", d.Shards)
	if err := d.extend(replicas); err != nil {
		return err
	}
	for _, p := range d.Processes {
		if err := d.start(p, "--bootstrap"); err != nil {
			return err
		}
		d.load.writeThrough(p)
	}
	if err := d.load.awaitWrites(ctx, d.Processes...); err != nil {
		return err
	}
	return d.balance(ctx)
}

func (d *demo) crash(ctx context.Context) error {
	d.say("\nKilling n2.")
	d.kill("n2")
	if err := d.load.awaitWrites(ctx, d.Processes[0], d.Processes[2]); err != nil {
		return err
	}
	d.say("  Every shard takes writes again. Restarting n2.")
	if err := d.start(d.Processes[1]); err != nil {
		return err
	}
	return d.load.awaitWrites(ctx, d.Processes[1])
}

func (d *demo) grow(ctx context.Context) error {
	d.say("\nStarting n4 with an empty directory.")
	if err := d.extend(1); err != nil {
		return err
	}
	n4 := d.Processes[3]
	if err := d.start(n4); err != nil {
		return err
	}
	d.load.writeThrough(n4)
	if err := d.load.awaitWrites(ctx, n4); err != nil {
		return err
	}
	d.say("  It has no replica, and serves every shard. Rebalancing while the clients write.")
	if err := d.balance(ctx); err != nil {
		return err
	}
	return d.load.awaitWrites(ctx, d.Processes...)
}

// balance does what "raftctl rebalance --yes" does, until nothing is left to do.
func (d *demo) balance(ctx context.Context) error {
	c := placement.Cluster{Addrs: d.adminURLs(), Client: client, Parallel: 8}
	return retry(ctx, func(ctx context.Context) error {
		for {
			plan, err := c.Rebalance(ctx)
			if err == nil {
				err = c.Run(ctx, plan, nil)
			}
			if err != nil {
				return err
			}
			if len(plan.Steps) == 0 {
				for _, l := range plan.Loads {
					d.say("  %s has %d replicas and leads %d", l.ID, l.Replicas, l.Leaders)
				}
				return nil
			}
		}
	})
}

func (d *demo) check(ctx context.Context) error {
	d.load.stop()
	d.say("\nReading all %d acknowledged writes through each process.", len(d.load.acknowledged))
	if err := verify(ctx, d.Processes, d.load.acknowledged); err != nil {
		return err
	}
	d.say("  Nothing is lost.")
	return nil
}

func (d *demo) invite() {
	d.say(`
The cluster runs until Ctrl-C. Its files are in %[1]s. Try:

  curl -X PUT -d world http://%[2]s/kv/hello
  curl http://%[3]s/kv/hello
  export RAFTCTL_ADDR=%[4]s
  go run ./cmd/raftctl groups
  go run ./cmd/raftctl drain n1 --yes
  go run ./cmd/raftctl rebalance

The page is at http://%[2]s/raft/ (password for changes: %[5]s).`,
		d.dir, d.Processes[0].HTTP, d.Processes[3].HTTP, strings.Join(d.adminURLs(), ","), d.password)
}

// retry calls f until it succeeds.
func retry(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	for {
		err := f(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}

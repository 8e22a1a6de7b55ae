//go:build linux

// Volumes mounts real file systems on a model of a cloud's network volumes, runs a command, and removes them.
//
//	volumes [flags] DIR COMMAND...
//
// The volumes are DIR/1, DIR/2 and so on. Each is a loop device over memory, with a latency and with limits of
// operations and bytes. To change a volume while the command runs, write "IOPS MIB LATENCY", such as "100 10 50ms", into
// DIR/1.limits. The command needs Linux and root. bench/README.md says what the model leaves out.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

type options struct {
	count, sizeMiB int
	limits         testbed.VolumeLimits
	mkfs           []string
	dir            string
	command        []string
	// flags is the value for [testbed.VolumeFlagsEnv].
	flags string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "volumes:", err)
		}
		os.Exit(1)
	}
}

func parseOptions(args []string, usage io.Writer) (o options, err error) {
	f := flag.NewFlagSet("volumes", flag.ContinueOnError)
	f.SetOutput(usage)
	f.IntVar(&o.count, "n", testbed.Members, "number of volumes")
	f.IntVar(&o.sizeMiB, "size", 3072, "size of each volume in `MiB`, which is taken from memory")
	f.IntVar(&o.limits.IOPS, "iops", 3000, "operations per second, of at most 256 KiB each")
	f.IntVar(&o.limits.MiB, "mib", 125, "MiB per second, for reads and writes together")
	f.DurationVar(&o.limits.Latency, "latency", 800*time.Microsecond, "added to each operation")
	mkfs := f.String("mkfs", "mkfs.ext4 -q -E nodiscard,lazy_itable_init=0,lazy_journal_init=0", "the `command` that formats a device")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	f.Visit(func(given *flag.Flag) {
		format := " -%s %s"
		if given.Name == "mkfs" {
			format = " -%s %q"
		}
		o.flags += fmt.Sprintf(format, given.Name, given.Value)
	})
	o.mkfs = strings.Fields(*mkfs)
	if f.NArg() < 2 || o.count < 1 || o.sizeMiB < 1 || len(o.mkfs) == 0 {
		return o, errors.New("usage: volumes [flags] DIR COMMAND..., with positive numbers; -help lists the flags")
	}
	o.dir, o.command = f.Arg(0), f.Args()[1:]
	return o, o.limits.Check()
}

// run mounts the volumes, runs the command, and removes the volumes. When ctx ends, it interrupts the command.
func run(ctx context.Context, args []string, out, errOut io.Writer) (err error) {
	o, err := parseOptions(args, errOut)
	if err != nil {
		return err
	}
	var m mounts
	defer func() { err = errors.Join(err, m.remove()) }()
	if err := m.create(o); err != nil {
		return fmt.Errorf("%w: %w", errMount, err)
	}
	cmd := exec.CommandContext(ctx, o.command[0], o.command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, out, errOut
	cmd.Env = append(os.Environ(), testbed.VolumeFlagsEnv+"="+o.flags)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = patience
	return cmd.Run()
}

var errMount = errors.New("the volumes, which need root, FUSE and loop devices, could not be mounted")

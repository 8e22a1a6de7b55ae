// Command stalls measures the memory of three Hosts with many busy groups, while the disk, the state machines, the links or the logger
// of one Host stall. It fails if a Host exceeds the bound that docs/internals/HOSTS.md states. See ../README.md.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/raft"
)

// hostCommand is the argument with which the benchmark starts its child processes.
const hostCommand = "host"

// The first of the hosts leads all groups when a stall begins.
const hosts = 3

var (
	parts = []string{"disk", "machines", "links", "logger"}
	// roles[i] is the role that Host number i has in all groups. Choosing a role therefore chooses the Host that stalls.
	roles = []string{"leader", "follower"}
)

func main() {
	if err := run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "stalls:", err)
		}
		os.Exit(1)
	}
}

// load describes the groups and their commands.
type load struct {
	Groups, Bytes int
	// Rounds is how many commands each Host offers to each group during the stall.
	Rounds int
	// Pause is the longest that a round waits for its results.
	Pause           time.Duration
	ElectionTimeout time.Duration
}

// bound returns the most live heap that docs/internals/HOSTS.md allows one of the Hosts.
func (l load) bound() uint64 {
	const pending, received, committed, unwritten, queues = 128 << 20, 256 << 20, 128 << 20, 64 << 20, 80 << 20
	const peers, member, command = hosts - 1, 32 << 10, 2 << 10
	minimum := 64<<10 + l.Bytes
	commands := min(pending/(raft.FrameHead+l.Bytes), l.Groups*l.Rounds)
	return pending + received + committed + unwritten + peers*queues + uint64(commands)*command +
		uint64(l.Groups)*uint64(member+(2+peers)*minimum)
}

func run(args []string, in io.Reader, out, progress io.Writer) error {
	if len(args) == 1 && args[0] == hostCommand {
		return runHost(in, out)
	}
	var l load
	var dirs testbed.Dirs
	f := flag.NewFlagSet("stalls", flag.ContinueOnError)
	f.SetOutput(progress)
	f.IntVar(&l.Groups, "groups", 1000, "how many each Host has")
	f.IntVar(&l.Bytes, "bytes", 16<<10, "the size of a command")
	f.IntVar(&l.Rounds, "commands", 24, "how many each Host offers to each group during a stall")
	f.DurationVar(&l.Pause, "pause", 500*time.Millisecond, "the longest wait for the results of one command in each group")
	f.DurationVar(&l.ElectionTimeout, "election", 5*time.Second, "the election timeout; a long one keeps a stalled leader in office")
	partList := f.String("parts", strings.Join(parts, ","), "what stalls: a `list`")
	roleList := f.String("roles", strings.Join(roles, ","), "the role of the Host that stalls: a `list`")
	dirs.DefineFlag(f)
	if err := f.Parse(args); err != nil {
		return err
	}
	chosenParts, chosenRoles := strings.Split(*partList, ","), strings.Split(*roleList, ",")
	if f.NArg() > 0 || l.Groups < 1 || l.Bytes < 0 || l.Rounds < 1 || !allIn(chosenParts, parts) || !allIn(chosenRoles, roles) {
		return fmt.Errorf("need -groups and -commands of 1 or more, -parts among %v, -roles among %v, and no other arguments", parts, roles)
	}
	if err := dirs.Check(); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s groups, commands of %s bytes; the bound is %s MiB\n\n%s", testbed.Thousands(int64(l.Groups)),
		testbed.Thousands(int64(l.Bytes)), mebibytes(l.bound()),
		testbed.TableHeader("what stalls", "on the", "commands applied", "held by that Host, MiB", "its peak", "peak of the other Hosts"))
	var exceeded error
	for _, part := range chosenParts {
		for _, role := range chosenRoles {
			stalled := slices.Index(roles, role)
			all, err := measure(l, dirs, part, stalled)
			if err != nil {
				return fmt.Errorf("%s of the %s: %w", part, role, err)
			}
			applied, others := 0, uint64(0)
			for i, r := range all {
				applied += r.Applied
				if i != stalled {
					others = max(others, r.Peak)
				}
			}
			fmt.Fprint(out, testbed.TableRow(part, role, testbed.Thousands(int64(applied)), mebibytes(all[stalled].Held),
				mebibytes(all[stalled].Peak), mebibytes(others)))
			if max(all[stalled].Peak, others) > l.bound() {
				exceeded = errors.Join(exceeded, fmt.Errorf("%s of the %s: a Host has exceeded the bound", part, role))
			}
		}
	}
	return exceeded
}

func allIn(chosen, known []string) bool {
	return !slices.ContainsFunc(chosen, func(name string) bool { return !slices.Contains(known, name) })
}

func mebibytes(bytes uint64) string { return testbed.Thousands(int64(bytes >> 20)) }

// measure starts new Hosts, plays one stall and the recovery from it, and returns their last reports.
func measure(l load, dirs testbed.Dirs, part string, stalled int) (reports [hosts]report, err error) {
	dirs, err = dirs.MkdirTemp("jraft-stalls-")
	if err != nil {
		return reports, err
	}
	defer func() { err = errors.Join(err, dirs.RemoveAll()) }()
	var children [hosts]*child
	for i := range children {
		children[i], err = startChild()
		if err != nil {
			return reports, err
		}
		defer children[i].kill()
	}
	for _, step := range []step{listen, start, warmUp, stall, offer, resume, confirm} {
		var addrs []string
		for _, r := range reports {
			addrs = append(addrs, r.Addr)
		}
		err := testbed.Together(hosts, func(i int) (err error) {
			r := request{Step: step, Load: l, Host: i, Dir: dirs.Of(i), Addrs: addrs}
			if i == stalled {
				r.Part = part
			}
			reports[i], err = children[i].ask(r)
			return err
		})
		if err != nil {
			return reports, fmt.Errorf("%s: %w", step, err)
		}
	}
	return reports, nil
}

// child is the process of one Host.
type child struct {
	process  *exec.Cmd
	requests *json.Encoder
	reports  *json.Decoder
}

func startChild() (*child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	process := exec.Command(self, hostCommand)
	process.Stderr = os.Stderr
	in, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &child{process, json.NewEncoder(in), json.NewDecoder(out)}, process.Start()
}

func (c *child) ask(r request) (answer report, err error) {
	if err := c.requests.Encode(r); err != nil {
		return answer, err
	}
	err = c.reports.Decode(&answer)
	return answer, err
}

// kill ignores errors, because the process may have ended already.
func (c *child) kill() {
	_ = c.process.Process.Kill()
	_ = c.process.Wait()
}

package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// installCommand is the subcommand that measures how a member catches up, both from the log and from a large snapshot.
// It also kills the receiver and the sender during a snapshot install.
const installCommand = "install"

// installer runs the catch-up benchmark. It stops the last of a group's three members, and measures how that member
// catches up.
type installer struct {
	*cluster
	o       options
	out     io.Writer
	size    int64
	entries int
	saves   int
	// third is the directory under which the member that receives the snapshot stores its data (the -third flag).
	third string
	load  control.Request
}

const late = members - 1

func parseInstall(args []string, usage io.Writer) (*installer, error) {
	g := &installer{load: control.Request{Op: control.OpLoad, Cell: workload.Cell{Kind: workload.KindWrite, Bytes: 128}}}
	f := flag.NewFlagSet(installCommand, flag.ContinueOnError)
	f.SetOutput(usage)
	size := f.String("size", "1GiB", "of the state: a number with MiB or GiB; 0MiB: only the log")
	f.IntVar(&g.load.Cell.Clients, "clients", 8, "that write to the leader during the install")
	f.DurationVar(&g.load.Pause, "pause", 10*time.Millisecond, "of each client between two writes")
	f.IntVar(&g.entries, "entries", 200_000, "of 128 bytes, to catch up by the log; 0: not measured")
	g.o.dirs.DefineFlag(f)
	f.IntVar(&g.saves, "saves", 1, "snapshots that the leader takes before the install")
	f.DurationVar(&g.o.time, "time", 6*time.Second, "how long writes are measured before and after")
	f.StringVar(&g.third, "third", "", "where the member that installs puts its data, for instance "+
		"on a disk of its own; default: with the others")
	limit := f.String("limit", "", "of the transfer in a second; 0MiB: none; default: the library's")
	err := f.Parse(args)
	if err == nil {
		g.o.limit, err = parseLimit(*limit)
	}
	if err != nil {
		return nil, err
	}
	g.size, err = parseSize(*size)
	return g, errors.Join(err, g.o.dirs.Check())
}

// parseLimit converts the flag -limit to a value of Snapshot.BytesPerSecond.
func parseLimit(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	limit, err := parseSize(text)
	return cmp.Or(limit, -1), err
}

func parseSize(text string) (int64, error) {
	for unit, shift := range map[string]int{"MiB": 20, "GiB": 30} {
		if number, ok := strings.CutSuffix(text, unit); ok {
			n, err := strconv.ParseUint(number, 10, 16)
			return int64(n) << shift, err
		}
	}
	return 0, fmt.Errorf("%q is no size, need a number with MiB or GiB, like 128MiB", text)
}

func runInstall(args []string, out, usage io.Writer) error {
	g, err := parseInstall(args, usage)
	if err != nil {
		return err
	}
	g.out = out
	if g.entries > 0 {
		err = g.inNewGroup((*installer).catchUp)
	}
	if err == nil && g.size > 0 {
		err = g.inNewGroup((*installer).install, (*installer).kills)
	}
	return err
}

// inNewGroup runs steps in a new group whose third member is down. Afterwards it removes the group's data.
func (g installer) inNewGroup(steps ...func(g *installer, leader *process) error) (err error) {
	third := cmp.Or(g.third, g.o.dirs.Of(late))
	if g.o.dirs, err = g.o.dirs.MkdirTemp("jraft-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.o.dirs.RemoveAll()) }()
	if g.third, err = os.MkdirTemp(third, "jraft-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(g.third)) }()
	if g.cluster, err = startCluster(systems.NameBulk, g.o); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.stop()) }()
	if err := g.members[late].kill(); err != nil {
		return err
	}
	leader, err := g.leader()
	for _, step := range steps {
		if err == nil {
			err = step(&g, leader)
		}
	}
	return err
}

func (g *installer) say(format string, args ...any) { fmt.Fprintf(g.out, format+"\n", args...) }

// startLate starts the member that is to receive the snapshot. Its data directory is empty on the first call.
func (g *installer) startLate() error {
	return g.relaunch(late, options{dirs: testbed.Dirs{g.third}, limit: g.o.limit})
}

// catchUp writes while one member is down, and measures how fast that member catches up after a restart.
func (g *installer) catchUp(leader *process) error {
	target, err := leader.askEach(control.Request{Op: control.OpFill, Count: g.entries}, control.Request{Op: control.OpStatus})
	if err = cmp.Or(err, g.relaunch(late, g.o)); err != nil {
		return err
	}
	began := time.Now()
	var first time.Time
	var from uint64
	end, err := g.members[late].await("catching up", func(r control.Replica) bool {
		if first.IsZero() && r.Last > 10 {
			first, from = time.Now(), r.Last
		}
		return r.Applied >= target.Replica.Last
	})
	if err != nil {
		return err
	}
	g.say("log: %d entries of 128 B in %v from the start of the member: %.0f/s", g.entries,
		time.Since(began).Round(time.Millisecond), float64(g.entries)/time.Since(began).Seconds())
	g.say("log: from the first entries seen (%d) to the last (%d): %.0f/s", from, end.Applied,
		float64(end.Applied-from)/time.Since(first).Seconds())
	return nil
}

// writes runs the step function while clients write, prints the clients' latency, and returns the step's duration. A
// nil step just waits for the duration of the -time flag.
func (g *installer) writes(leader *process, when string, step func() error) (time.Duration, error) {
	load := g.load
	if step == nil {
		load.For, step = g.o.time/4, func() error { <-time.After(g.o.time); return nil }
	}
	s, took, err := leader.during(load, step)
	if err == nil {
		g.say("writes %s: %.0f/s, p50 %.0f us, p99 %.0f us", when, s.OpsPerSecond, s.P50, s.P99)
	}
	return took.Round(time.Millisecond), err
}

// save has the leader take a snapshot while clients write. It compares the time with that of writing and syncing a
// plain file of the same size.
func (g *installer) save(leader *process) error {
	var errs [4]error
	var plain, took time.Duration
	_, errs[0] = g.writes(leader, "alone", nil)
	plain, errs[1] = g.writes(leader, "during that of a file", func() error {
		return writePlainly(filepath.Join(g.o.dirs.Of(control.MemberNumber(leader.id)), "plain"), g.size)
	})
	_, errs[2] = g.writes(leader, "alone", nil)
	took, errs[3] = g.writes(leader, "during the save", func() error {
		_, err := leader.ask(control.Request{Op: control.OpSnapshot})
		return err
	})
	if err := cmp.Or(errs[:]...); err != nil {
		return err
	}
	g.say("save: %.0f MiB in %v (%.0f MB/s), a plain file in %v (%.0f MB/s): %.2f times as long",
		mebibytes(g.size), took, rate(g.size, took), plain, rate(g.size, plain),
		took.Seconds()/plain.Seconds())
	return nil
}

// install has an empty member install a snapshot while clients write.
func (g *installer) install(leader *process) error {
	_, err := leader.ask(control.Request{Op: control.OpGrow, Bytes: g.size})
	for i := 0; err == nil && i < max(g.saves, 1); i++ {
		err = g.save(leader)
	}
	if err == nil {
		_, err = g.writes(leader, "before", nil)
	}
	if err != nil {
		return err
	}
	// Read the peak memory use twice. Each read resets the peak, so the second read gives the level before the install.
	base, err := leader.askEach(control.Request{Op: control.OpPeak}, control.Request{Op: control.OpPeak})
	if err != nil {
		return err
	}
	var fetched control.Replica
	var fetch time.Duration
	whole, err := g.writes(leader, "during", func() error {
		began := time.Now()
		if err := g.startLate(); err != nil {
			return err
		}
		fetched, err = g.members[late].await("the fetch", func(r control.Replica) bool { return r.Snapshot > 0 })
		fetch = time.Since(began).Round(time.Millisecond)
		if err == nil {
			_, err = g.members[late].await("the install", func(r control.Replica) bool { return r.Restored > 0 })
		}
		return err
	})
	if err != nil {
		return err
	}
	g.say("install: %.0f MiB fetched in %v (%.0f MB/s), restored %v after the start (%.0f MB/s)",
		mebibytes(fetched.Bytes), fetch, rate(fetched.Bytes, fetch), whole, rate(fetched.Bytes, whole))
	peaks, err := askAll([]*process{leader, g.members[late]}, control.Request{Op: control.OpPeak})
	if err != nil {
		return err
	}
	g.say("resident memory: leader %.1f MiB before, %.1f at its peak; follower %.1f at its peak",
		mebibytes(base.Peak.Resident), mebibytes(peaks[0].Peak.Resident),
		mebibytes(peaks[1].Peak.Resident))
	_, err = g.writes(leader, "after", nil)
	return cmp.Or(err, sameFile(leader, g.members[late]))
}

// kills kills the follower and then the leader during a snapshot install, and checks that the install still completes.
func (g *installer) kills(leader *process) error {
	other := g.members[0]
	if other == leader {
		other = g.members[1]
	}
	if err := g.members[late].kill(); err != nil {
		return err
	}
	at, err := leader.askEach(control.Request{Op: control.OpFill, Count: 1024}, control.Request{Op: control.OpStatus})
	if err == nil {
		_, err = other.await("applying", func(r control.Replica) bool { return r.Applied == at.Replica.Last })
	}
	// Have both running members take a snapshot at the same index, so that either can send it.
	if err == nil {
		_, err = askAll([]*process{leader, other}, control.Request{Op: control.OpSnapshot})
	}
	began := time.Now()
	if err = cmp.Or(err, g.startLate()); err != nil {
		return err
	}
	if err := cmp.Or(g.killAt(g.members[late], g.size*3/10), g.startLate()); err != nil {
		return err
	}
	p := g.members[late]
	again, err := p.await("going on", func(r control.Replica) bool { return r.Arrived > 0 })
	if err != nil {
		return err
	}
	g.say("kill -9: %s continues with %.0f MiB", p.id, mebibytes(again.Arrived))
	if err = g.killAt(leader, g.size*6/10); err == nil {
		_, err = p.await("the install", func(r control.Replica) bool { return r.Restored >= at.Replica.Last })
	}
	if err != nil {
		return err
	}
	g.say("kill -9: complete after %v", time.Since(began).Round(time.Millisecond))
	return sameFile(other, p)
}

// killAt kills the victim process once the lagging member has received the given number of snapshot bytes.
func (g *installer) killAt(victim *process, bytes int64) error {
	at, err := g.members[late].await("the fetch", func(r control.Replica) bool { return r.Arrived >= bytes })
	if err != nil {
		return err
	}
	g.say("kill -9: %s, when %.0f MiB were there", victim.id, mebibytes(at.Arrived))
	return victim.kill()
}

func sameFile(a, b *process) error {
	sums, err := askAll([]*process{a, b}, control.Request{Op: control.OpSum})
	if err == nil && sums[0].Replica.Sum != sums[1].Replica.Sum {
		err = fmt.Errorf("%s and %s have different states", a.id, b.id)
	}
	return err
}

// writePlainly writes a file in one go, syncs it and removes it.
func writePlainly(name string, size int64) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	piece := make([]byte, systems.CopyBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(piece) // never fails
	for at := int64(0); at < size && err == nil; at += systems.CopyBytes {
		_, err = f.WriteAt(piece, at)
	}
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(name))
}

func mebibytes[N int64 | uint64](n N) float64 { return float64(n) / (1 << 20) }

func rate(bytes int64, d time.Duration) float64 { return float64(bytes) / 1e6 / d.Seconds() }

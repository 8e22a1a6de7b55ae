package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// busyGroupCell is the workload for the step in which only one group is busy: 64 clients write 16 KiB commands.
var busyGroupCell = workload.Writes(16<<10, 64)

// idleWatch limits how long the cost of quiescent groups is measured.
const idleWatch = 4 * time.Second

// fleet is the three processes that -groups measures. Each process has a member of every group.
type fleet struct {
	cluster
	o      options
	result groupsResult

	// These fields count the writes that the processes' own counters miss, such as those of a killed process. written
	// counts acknowledged writes. unknown counts failed writes, which may still have been applied.
	written, unknown uint64
}

// groupsResult has the measurements of one round of the -groups benchmark, for one library and one number of groups.
type groupsResult struct {
	System string `json:"system"`
	Groups int    `json:"groups"`
	Round  int    `json:"round"`

	Led              time.Duration `json:"led_ns"`
	LightPerSecond   float64       `json:"light_writes_per_s"`
	LightCPUPerWrite float64       `json:"light_cpu_us_per_write"`
	WritesPerSecond  float64       `json:"writes_per_s"`
	P99              float64       `json:"p99_us"` // the highest p99 of any process
	CPUPerWrite      float64       `json:"cpu_us_per_write"`
	Failed           uint64        `json:"failed"`
	IdleCores        float64       `json:"idle_cores"`
	Goroutines       int           `json:"goroutines"`
	LiveBytes        uint64        `json:"live_bytes"`

	// The following fields are measured only for this library.
	Failover     time.Duration `json:"failover_ns"`
	Restart      time.Duration `json:"restart_ns"`
	PressedBytes uint64        `json:"pressed_bytes"`
	// PeakDiskBytes is the peak size of the data directory while one group is under heavy load, in the first and in the
	// second half of that time.
	PeakDiskBytes [2]int64 `json:"peak_disk_bytes"`
}

// measureFleet starts three new processes, runs one round of the -groups benchmark on them, and removes their data.
func measureFleet(o options, system string, groups, round int) (_ groupsResult, err error) {
	if o.dirs, err = o.dirs.MkdirTemp("jraft-bench-"); err != nil {
		return groupsResult{}, err
	}
	f := &fleet{cluster: cluster{system: system}, o: o}
	f.result = groupsResult{System: system, Groups: groups, Round: round}
	defer func() { err = errors.Join(err, f.end(), o.dirs.RemoveAll()) }()
	steps := []func() error{f.start, f.trickle, f.load, f.agree, f.rest}
	ours := systems.IsJraft(system)
	if ours || system == systems.NameBaseline {
		steps = append(steps, f.kill, f.restart)
	}
	if ours && round == 1 && groups == slices.Max(o.groups) {
		steps = append(steps, f.loadOneGroup, f.agree)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return f.result, fmt.Errorf("%w (so far: %+v)", err, f.result)
		}
	}
	return f.result, nil
}

// end ends the processes. It stops their groups gracefully first only if they must write a profile.
func (f *fleet) end() error {
	return testbed.Together(len(f.members), func(i int) (err error) {
		if f.o.cpuProfile != "" || f.o.memProfile != "" {
			_, err = f.members[i].ask(control.Request{Op: control.OpStop})
		}
		return errors.Join(err, f.members[i].end())
	})
}

// add starts the next process.
func (f *fleet) add(addr string) error {
	p, err := startMember(f.system, fmt.Sprint("n", len(f.members)+1), f.o,
		"-groups", strconv.Itoa(f.result.Groups), "-addr", addr)
	if err == nil {
		f.members = append(f.members, p)
	}
	return err
}

func (f *fleet) askAll(r control.Request) ([]control.Answer, error) { return askAll(f.members, r) }

// await asks all processes again and again, until check accepts their answers.
func (f *fleet) await(op string, check func([]control.Answer) error) ([]control.Answer, error) {
	for began := time.Now(); ; <-time.After(20*time.Millisecond + time.Since(began)/20) {
		answers, err := f.askAll(control.Request{Op: op})
		if err != nil {
			return nil, err
		}
		if err = check(answers); err == nil || time.Since(began) > systems.GroupsWithin {
			return answers, err
		}
	}
}

// census waits until every process knows the leader of every group.
func (f *fleet) census() ([]control.Answer, error) {
	return f.await(control.OpCensus, func(answers []control.Answer) error {
		led, leaderless := 0, 0
		for _, a := range answers {
			led, leaderless = led+a.Hosted.Led, leaderless+a.Hosted.Leaderless
		}
		if leaderless > 0 || led != f.result.Groups {
			return fmt.Errorf("%d members lead, and %d know no leader", led, leaderless)
		}
		return nil
	})
}

// agree waits until all processes have applied the same commands, including all acknowledged writes.
func (f *fleet) agree() error {
	_, err := f.await(control.OpState, func(states []control.Answer) error {
		states[0].Written += f.written
		states[0].Unknown += f.unknown
		return compareStates(states)
	})
	return err
}

func (f *fleet) start() error {
	began := time.Now()
	for i := range members {
		if err := f.add(systems.AnyPort); err != nil {
			return err
		}
		f.peers = append(f.peers, control.Peer{ID: f.members[i].id, Addr: f.members[i].addr})
	}
	_, err := f.askAll(control.Request{Op: control.OpStart, Peers: f.peers})
	if err == nil {
		_, err = f.census()
	}
	f.result.Led = time.Since(began)
	return err
}

// trickle measures the CPU time per write when each group is written only rarely. The result includes the CPU time that
// the processes use while idle.
func (f *fleet) trickle() error {
	var written uint64
	write := func(d time.Duration) error {
		answers, err := f.askAll(control.Request{Op: control.OpTrickle, Cell: f.o.cells[0], For: d})
		written = 0
		for _, a := range answers {
			written += a.Hosted.Written
			f.written, f.unknown = f.written+a.Hosted.Written, f.unknown+a.Hosted.Failed
			f.result.Failed += a.Hosted.Failed
		}
		return err
	}
	if err := write(f.o.warm); err != nil {
		return err
	}
	began := time.Now()
	used, err := f.usageOf(func() error { return write(f.o.time) })
	f.result.LightPerSecond = float64(written) / time.Since(began).Seconds()
	f.result.LightCPUPerWrite = float64(used.CPUNanos) / 1000 / float64(max(written, 1))
	return err
}

// load measures all groups under full load. It divides the clients among the processes in proportion to the number of
// groups that each process leads.
func (f *fleet) load() error {
	census, err := f.census()
	if err != nil {
		return err
	}
	err = testbed.Together(members, func(i int) error {
		c := f.o.cells[0]
		c.Clients = (c.Clients*census[i].Hosted.Led + f.result.Groups/2) / f.result.Groups
		_, err := f.members[i].ask(control.Request{Op: control.OpLoad, Cell: c, For: f.o.warm, Forward: true})
		return err
	})
	if err != nil {
		return err
	}
	used, err := f.usageOf(func() error {
		answers, err := f.askAll(control.Request{Op: control.OpMeasure, For: f.o.time, Forward: true})
		for _, a := range answers {
			f.result.WritesPerSecond += a.Sample.OpsPerSecond
			f.result.P99 = max(f.result.P99, a.Sample.P99)
		}
		return err
	})
	if err != nil {
		return err
	}
	f.result.CPUPerWrite = float64(used.CPUNanos) / 1000 / float64(max(used.Ops, 1))
	states, err := f.askAll(control.Request{Op: control.OpState})
	for _, a := range states {
		f.result.Failed += a.Unknown
	}
	return err
}

func (f *fleet) usageOf(step func() error) (control.Usage, error) {
	before, err := f.usage()
	if err == nil {
		err = step()
	}
	if err != nil {
		return control.Usage{}, err
	}
	after, err := f.usage()
	after.Subtract(before)
	return after, err
}

// rest measures the CPU time, goroutines and memory that the groups use once they are quiescent.
func (f *fleet) rest() error {
	asleep := 6 * time.Second
	if f.system == systems.NameDragonboat {
		// Wait longer for dragonboat, whose groups become quiescent only after twenty election timeouts.
		asleep = 25 * time.Second
	}
	<-time.After(cmp.Or(f.o.idle, asleep))
	began := time.Now()
	used, err := f.usageOf(func() error { <-time.After(min(f.o.time, idleWatch)); return nil })
	if err != nil {
		return err
	}
	f.result.IdleCores = float64(used.CPUNanos) / float64(time.Since(began))
	answers, err := f.askAll(control.Request{Op: control.OpWeigh})
	for _, a := range answers {
		f.result.Goroutines += a.Hosted.Goroutines
		f.result.LiveBytes += a.Hosted.LiveBytes
	}
	return err
}

// kill kills the last process while the groups are quiescent, and measures how long the first process takes to write
// to every group.
func (f *fleet) kill() error {
	victim := f.members[members-1]
	state, err := victim.ask(control.Request{Op: control.OpState})
	if err != nil {
		return err
	}
	began := time.Now()
	if err := victim.kill(); err != nil {
		return err
	}
	f.members = f.members[:members-1]
	a, err := f.members[0].ask(control.Request{Op: control.OpSweep, Cell: f.o.cells[0]})
	f.result.Failover = time.Since(began)
	f.written += state.Written + a.Hosted.Written
	f.unknown += state.Unknown + a.Hosted.Failed
	return err
}

// restart restarts the killed process on its data, and waits until it has caught up in every group.
func (f *fleet) restart() error {
	began := time.Now()
	if err := f.add(f.peers[members-1].Addr); err != nil {
		return err
	}
	_, err := f.members[members-1].ask(control.Request{Op: control.OpStart, Peers: f.peers})
	if err == nil {
		err = f.agree()
	}
	f.result.Restart = time.Since(began)
	return err
}

// loadOneGroup keeps one group busy beside the idle groups, and measures the disk usage.
func (f *fleet) loadOneGroup() error {
	census, err := f.census()
	if err != nil {
		return err
	}
	p := f.members[slices.IndexFunc(census, func(a control.Answer) bool { return a.Hosted.Led > 0 })]
	a, err := p.ask(control.Request{Op: control.OpPress, Cell: busyGroupCell, For: 6 * f.o.time})
	f.written, f.unknown = f.written+a.Hosted.Written, f.unknown+a.Hosted.Failed
	f.result.Failed += a.Hosted.Failed
	f.result.PressedBytes = a.Hosted.Written * uint64(busyGroupCell.Bytes)
	f.result.PeakDiskBytes = a.Hosted.PeakDiskBytes
	return err
}

package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// overload is one scenario for overloading a group.
type overload struct {
	bytes int
	// forward is true if the commands are submitted on the followers instead of the leader.
	forward bool
}

var overloads = [...]overload{{128, false}, {128, true}, {16 << 10, false}, {16 << 10, true}}

func (o overload) String() string {
	where := "at the leader"
	if o.forward {
		where = "through followers"
	}
	return workload.FormatSize(o.bytes) + " " + where
}

const (
	overloadFactor = 10
	// maxClientBytes caps the bytes that all clients have in flight while the peak throughput is measured. It is half
	// of a member's limit on pending commands, so that no command is rejected.
	maxClientBytes = 8 << 20
)

// overloaded has the measurements of one round of an overload.
type overloaded struct {
	overload
	// clients is the number of clients that achieved the best goodput without overload.
	clients int
	// best is the peak throughput without overload, in commands per second. It is the mean of a measurement before the
	// overload and one after it.
	best float64
	// offered is the number of commands per second that the flood submitted.
	offered float64
	// goodput is the number of commands per second that were applied during the flood.
	goodput float64
	// busy is the share of the flood's commands that were refused with raft.ErrBusy.
	busy float64
	// failed counts the commands that failed with an error other than raft.ErrBusy.
	failed uint64
	// peaks has the peak memory of each member, the leader first.
	peaks []control.Peak
	// terms are the leader's terms before and after the flood.
	terms [2]uint64
	// alone is the median latency of a single client before the group is overloaded.
	alone time.Duration
	// back is the time from the end of the flood until a single client's latency had recovered, or -1 if it did not
	// recover.
	back time.Duration
}

// These are the limits that -overload enforces. maxResident is twice the measured memory; unbounded queues would take
// gigabytes.
const (
	minGoodput  = 0.8
	maxBack     = time.Second
	maxResident = 512 << 20
)

// runOverload checks that a group keeps its throughput when clients submit ten times as many commands as it can handle.
func runOverload(o options, out, progress io.Writer) error {
	var all []overloaded
	for round := range o.rounds {
		for _, one := range overloads {
			fmt.Fprintf(progress, "round %d of %d: %v\n", round+1, o.rounds, one)
			r, err := measureOverload(one, o)
			if err != nil {
				return err
			}
			all = append(all, r)
		}
	}
	return errors.Join(writeOverloads(out, all), judge(all))
}

// measureOverload measures one round. It uses a new group, so that earlier loads have no effect.
func measureOverload(one overload, o options) (r overloaded, err error) {
	if o.dirs, err = o.dirs.MkdirTemp("jraft-overload-"); err != nil {
		return r, err
	}
	c, err := startCluster(systems.NameJraft, o)
	if err != nil {
		return r, err
	}
	defer func() {
		err = errors.Join(err, c.stop())
		err = errors.Join(err, o.dirs.RemoveAll())
	}()
	leader, err := c.leader()
	if err != nil {
		return r, err
	}
	r.overload = one
	from := []*process{leader}
	if one.forward {
		from = slices.DeleteFunc(slices.Clone(c.members), func(p *process) bool { return p == leader })
	}
	most := 0.0
	for clients := 64; clients <= 4096 && clients*one.bytes <= maxClientBytes; clients *= 4 {
		ops, err := goodput(from, one, clients, o)
		if err != nil {
			return r, err
		}
		if ops > most {
			most, r.clients = ops, clients
		}
	}
	// Measure again, because the maximum of several measurements overestimates what can be repeated.
	if r.best, err = goodput(from, one, r.clients, o); err != nil {
		return r, err
	}
	before, err := leader.ask(control.Request{Op: control.OpAlone, Cell: workload.Cell{Bytes: one.bytes}, For: o.time})
	if err != nil {
		return r, err
	}
	r.alone = medianTook(before.Singles)
	if err := r.flood(c, leader, from, o); err != nil {
		return r, err
	}
	after, err := goodput(from, one, r.clients, o)
	r.best = (r.best + after) / 2
	return r, err
}

// flood overloads the group, and then measures how soon the latency of a single client recovers.
func (r *overloaded) flood(c *cluster, leader *process, from []*process, o options) error {
	state, err := leader.ask(control.Request{Op: control.OpState})
	if err != nil {
		return err
	}
	r.terms[0] = state.Term
	if _, err := takePeaks(c, leader); err != nil {
		return err
	}
	rate := overloadFactor * r.best / float64(len(from))
	size := workload.Cell{Bytes: r.bytes}
	answers, err := askAll(from, control.Request{Op: control.OpFlood, Cell: size, Rate: rate, For: o.time})
	if err != nil {
		return err
	}
	after, err := leader.ask(control.Request{Op: control.OpAlone, Cell: size, For: 2 * maxBack})
	if err != nil {
		return err
	}
	r.back = recoveryTime(after.Singles, r.alone)
	var busy, submitted float64
	for _, a := range answers {
		f := a.Flooded
		r.offered += float64(f.Submitted) / f.Seconds
		r.goodput += float64(f.Applied) / f.Seconds
		r.failed += f.Failed
		busy += float64(f.Busy)
		submitted += float64(f.Submitted)
	}
	r.busy = busy / submitted
	if r.peaks, err = takePeaks(c, leader); err != nil {
		return err
	}
	state, err = leader.ask(control.Request{Op: control.OpState})
	r.terms[1] = state.Term
	return err
}

func takePeaks(c *cluster, leader *process) (peaks []control.Peak, err error) {
	for _, p := range c.members {
		a, err := p.ask(control.Request{Op: control.OpPeak})
		if err != nil {
			return nil, err
		}
		if p == leader {
			peaks = slices.Insert(peaks, 0, a.Peak)
		} else {
			peaks = append(peaks, a.Peak)
		}
	}
	return peaks, nil
}

// goodput returns the commands per second of clients that wait for each answer.
func goodput(from []*process, one overload, clients int, o options) (ops float64, err error) {
	r := control.Request{Op: control.OpLoad, Cell: workload.Writes(one.bytes, clients/len(from)), For: o.warm,
		Forward: true}
	if _, err := askAll(from, r); err != nil {
		return 0, err
	}
	r.Op, r.For = control.OpMeasure, o.time
	answers, err := askAll(from, r)
	for _, a := range answers {
		ops += a.Sample.OpsPerSecond
	}
	return ops, err
}

func medianTook(all []control.Single) time.Duration {
	if len(all) == 0 {
		return 0
	}
	took := make([]time.Duration, len(all))
	for i, one := range all {
		took[i] = one.Took
	}
	slices.Sort(took)
	return took[len(took)/2]
}

// recoveryWindow is the number of consecutive commands whose median must have recovered, because a single command may
// be fast by luck.
const recoveryWindow = 20

// recoveryTime returns the send time of the first command at which the latency has recovered, or -1 if there is none.
// Both that command and the median of the recoveryWindow commands that start with it must take at most twice the usual
// time.
func recoveryTime(all []control.Single, usual time.Duration) time.Duration {
	for i := range len(all) - recoveryWindow + 1 {
		if all[i].Took <= 2*usual && medianTook(all[i:i+recoveryWindow]) <= 2*usual {
			return all[i].At
		}
	}
	return -1
}

// judge returns an error for each violated limit. It checks goodput and recovery time by the median of the rounds, and
// terms and memory in every round.
func judge(all []overloaded) (err error) {
	broken := func(one overload, format string, args ...any) {
		err = errors.Join(err, fmt.Errorf("%v: "+format, append([]any{one}, args...)...))
	}
	for _, one := range overloads {
		var goodputs []float64
		var backs []time.Duration
		for _, r := range all {
			if r.overload != one {
				continue
			}
			goodputs = append(goodputs, r.goodput/r.best)
			back := r.back
			if back < 0 {
				back = 2 * maxBack
			}
			backs = append(backs, back)
			if r.terms[0] != r.terms[1] {
				broken(one, "the term rose from %d to %d", r.terms[0], r.terms[1])
			}
			for _, p := range r.peaks {
				if p.Resident > maxResident {
					broken(one, "a member needed %d MiB of memory", p.Resident>>20)
				}
			}
		}
		if len(goodputs) == 0 {
			continue
		}
		slices.Sort(goodputs)
		slices.Sort(backs)
		if g := goodputs[len(goodputs)/2]; g < minGoodput {
			broken(one, "the goodput was %.2f of the best, need %.2f", g, minGoodput)
		}
		if b := backs[len(backs)/2]; b > maxBack {
			broken(one, "the latency was back after %v, need %v", b, maxBack)
		}
	}
	return err
}

func writeOverloads(out io.Writer, all []overloaded) error {
	var b strings.Builder
	fmt.Fprintf(&b, "| overload | best ops/s (clients) | offered | goodput | refused | failed | "+
		"RSS (heap) MiB: leader, followers | term | alone us | back after ms |\n%s|\n",
		strings.Repeat("|---", 10))
	for _, r := range all {
		var peaks []string
		for _, p := range r.peaks {
			peaks = append(peaks, fmt.Sprintf("%d (%d)", p.Resident>>20, p.Heap>>20))
		}
		fmt.Fprintf(&b,
			"| %v | %.0f (%d) | %.1f x | %.2f x | %.1f %% | %d | %s | %d, %d | %d | %d |\n",
			r.overload, r.best, r.clients, r.offered/r.best, r.goodput/r.best, 100*r.busy, r.failed,
			strings.Join(peaks, ", "), r.terms[0], r.terms[1],
			r.alone.Microseconds(), r.back.Milliseconds())
	}
	_, err := io.WriteString(out, b.String())
	return err
}

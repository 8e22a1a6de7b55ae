// Package speed decides whether a member's machine has become much slower than those of the other voters. Each member
// measures itself, learns the others' figures from surveys, and judges only itself. So a verdict outlasts a change of leader.
//
// A verdict alone is only a warning. A slow leader hands over if [Forecast] expects the callers to gain clearly, unless [Handover]
// remembers that the last such transfer did not help them.
//
// The package sends only surveys, and moves no leadership; internal/core/slow_machines.go does. The reasons for the rules are in
// docs/internals/decisions/0037-slow-machines.md.
package speed

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/message"
)

// The parts of a machine that are measured. They are the indexes of a [message.Speed].
const (
	// Links is measured by round trips, which include the waits for the processor.
	Links = iota
	Machine
	Disk
	parts
)

const (
	// A part is slow if it takes slowFactor times as long as another voter's, and has recovered below quickFactor. The gap
	// keeps a member near the limit from changing its verdict again and again.
	slowFactor  = 3
	quickFactor = 2

	// noticeable is the least difference between round trips, or between writes, that counts. It exceeds the time slices of Go's
	// scheduler and of the kernel's, for which a healthy member on a busy machine waits.
	noticeable = 15 * time.Millisecond
	// noticeableEntry is the same for applying an entry. It is less, because entries wait for each other. A smaller difference
	// counts only while the state machine is busy for half of the time.
	noticeableEntry = 5 * time.Millisecond
	// callerCost is the difference for each entry that never counts. Only the member that has a command's caller has to wake it.
	callerCost = 50 * time.Microsecond
	// farBehind is how long the fastest voter must need for the entries that a member has yet to apply, to rule out that the two
	// differ only in where their batches end.
	farBehind = 2 * time.Second
)

// evidence is what one measurement says about a part.
type evidence uint8

const (
	unclear evidence = iota
	quick
	slow
)

// weigh compares two times, of which only a difference of at least floor matters.
func weigh(own, other, floor time.Duration) evidence {
	switch {
	case own/quickFactor < other || own-other < floor/2:
		return quick
	case own/slowFactor >= other && own-other >= floor:
		return slow
	}
	return unclear
}

func scale(d time.Duration, by float64) time.Duration { return time.Duration(float64(d) * by) }

// batchSize returns the mean number of entries in the batches of a state machine.
func batchSize(f *message.Figure) float64 { return max(float64(f.Delay)/float64(max(f.Cost, 1)), 1) }

// forBatch returns the figure that a state machine would have with batches of the given size. A database whose commits are slow
// gets larger batches, and so has the same time for an entry as a healthy one.
func forBatch(f *message.Figure, entries float64) message.Figure {
	g := *f
	if f.Cost != 0 {
		g.Delay = f.Fixed + scale(max(f.Delay-f.Fixed, 0), entries/batchSize(f))
		g.Cost = max(scale(g.Delay, 1/entries), 1)
		g.Busy = scale(f.Busy, float64(g.Cost)/float64(f.Cost))
	}
	return g
}

// inPlaceOf returns the figure that another voter would have with this member's distance from a majority, or with its batches.
func inPlaceOf(part int, own, other *message.Figure) message.Figure {
	f := *other
	switch {
	case f.Cost == 0:
	case part == Links:
		f.Delay = own.Usual + max(f.Delay-f.Fixed, 0)
		f.Cost = max(f.Delay, 1)
	case part == Machine:
		f = forBatch(other, batchSize(own))
	}
	return f
}

// runs returns how often a leader runs each command.
func runs(tries bool) time.Duration {
	if tries {
		return 2
	}
	return 1
}

// compare says what a member's figure for a part shows, beside that of the fastest other voter in its place.
func compare(part int, own, best *message.Figure, tries bool) evidence {
	switch part {
	case Links:
		// A member that has always been far away is not slow.
		return weigh(min(own.Delay, own.Usual+own.Delay-own.Fixed), best.Delay, noticeable)
	case Machine:
		e := weigh(own.Cost, best.Cost, callerCost)
		// A database's callers wait for the commit of their whole batch. Other long batches may only have waited for a core.
		longer := own.Cost - best.Cost
		if best.Fixed > 0 {
			longer = own.Delay - best.Delay
		}
		felt := runs(tries)*longer >= noticeableEntry || runs(tries)*own.Busy >= time.Second/2
		// Members that are about equally busy differ only in where their batches end, unless one falls behind. In an overload, even
		// the fastest voter is always busy.
		behind := (float64(best.Index)-float64(own.Index))*float64(best.Cost) >= float64(farBehind)
		if e == slow && (!felt || (own.Busy/quickFactor < best.Busy && !behind)) {
			return unclear
		}
		return e
	}
	// A write that is long only because it is large says nothing against the disk.
	if e := weigh(own.Cost, best.Cost, 0); e != slow {
		return e
	}
	return weigh(own.Delay, best.Delay, noticeable)
}

// onlyStalls reports whether a state machine differs from the fastest only by single stalls, as when a report takes its lock.
// between describes its other batches. If they are much quicker than the fastest one's mean, then the long batches have costly
// commands, which this machine runs slowly.
func onlyStalls(between Batch, fastest *message.Figure) bool {
	if between.Entries == 0 {
		return false
	}
	own, best := scale(between.Took, 1/between.Entries), forBatch(fastest, between.Entries).Cost
	return weigh(own, best, callerCost) != slow && weigh(best, own, callerCost) != slow
}

// Parts is a set of the parts of a machine.
type Parts uint8

func (p Parts) has(part int) bool { return p>>part&1 == 1 }

// SlowParts returns the parts that a member has found slow.
func SlowParts(s *message.Speed) (slow Parts) {
	for i := range s {
		if s[i].Slow {
			slow |= 1 << i
		}
	}
	return slow
}

// IsSlow reports whether a member has found any of its parts slow.
func IsSlow(s *message.Speed) bool { return s[Links].Slow || s[Machine].Slow || s[Disk].Slow }

// isSuspect reports whether a member has a part that looks slow, but has not done so for long enough.
func isSuspect(s *message.Speed) bool {
	for i := range s {
		if s[i].Doubted && !s[i].Slow {
			return true
		}
	}
	return false
}

// describe says which parts of a member are slow, with their figures beside those of the others.
func describe(s *message.Speed) (text string) {
	for i, what := range [parts]string{
		Links:   "its links or its processor are slow: a round trip to a majority",
		Machine: "its state machine is slow: an entry",
		Disk:    "its disk is slow: a write to the log",
	} {
		if !s[i].Slow {
			continue
		}
		if text != "" {
			text += "; "
		}
		text += fmt.Sprintf("%s takes %v, and %v on the fastest other voter", what, rounded(s[i].Was), rounded(s[i].Beside))
	}
	return text
}

// rounded rounds d to two digits.
func rounded(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d/unit >= 100 {
		unit *= 10
	}
	return d.Round(unit)
}

package rafttest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/sim"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/raft"
)

// simulation is one run of [Simulate], with a single random seed.
type simulation struct {
	*settings
	seed uint64
	// members has the newest state machine of each member, by the member's number.
	members map[int]*simulated
	history []*historyNode
	// restoredNodes lists the log positions of all snapshots that members have restored.
	restoredNodes []*historyNode
	restores      restores
	// empty is the state of a new state machine, captured before the run.
	empty  string
	report record.Report
	// delayed replays the log much later in virtual time, to detect a dependence on the clock. It is nil if the
	// simulation has already found a bug.
	delayed *delayedReplay
	notes   notes

	// mismatch describes the first result that differed between members. It is empty if there is none.
	mismatch string
	// mismatched is the point in the history at which two members first returned different results, or nil.
	mismatched *historyNode
	// call is the state machine call that is in progress, or nil.
	call atomic.Pointer[call]

	// failure describes the first panic or error of a state machine. Once it is set, no state machine is called again.
	failure string
	// failed is the log position at which a state machine first panicked or returned an error.
	failed *historyNode
}

// historyNode is a log entry that a simulated member has applied, with a link to the previous entry. It also stands for
// the state after that entry. The nodes form a tree and not a list, because restoring a backup continues from an
// earlier state.
type historyNode struct {
	event
	// number is the index of this historyNode in the slice simulation.history.
	number int
	before *historyNode
	after  map[raft.Index]*historyNode
	// configured is the log index of the newest configuration entry at or before this entry.
	configured raft.Index
	// refused is true if the command panics in the trial that precedes a proposal. A real member would have kept the
	// command out of the log, so no simulated member applies it.
	refused bool
}

// follows reports whether the given node is m or one of m's ancestors.
func (m *historyNode) follows(other *historyNode) bool {
	for m != nil && m != other {
		m = m.before
	}
	return m != nil
}

func newSimulation(s *settings, seed uint64) *simulation {
	r := &simulation{settings: s, seed: seed, members: map[int]*simulated{}}
	r.history = []*historyNode{{after: map[raft.Index]*historyNode{}}}
	return r
}

// next returns the history node that results from applying e after the given node. The first member to get there
// creates the node.
func (r *simulation) next(before *historyNode, e event) (m *historyNode, isNew bool) {
	m = before.after[e.Index]
	if m != nil {
		return m, false
	}
	m = &historyNode{event: e, number: len(r.history), before: before, after: map[raft.Index]*historyNode{},
		configured: max(before.configured, e.configuration.Index)}
	before.after[e.Index] = m
	r.history = append(r.history, m)
	return m, true
}

// check runs the simulation, and then the checks of the user's state machine. It returns the first bug that it finds,
// or the zero value.
func (r *simulation) check() mistake {
	c := newChecker(r.settings, nil)
	r.empty = c.begin().begun
	c.close()
	done := make(chan string, 1)
	go func() {
		// Close the channel in a defer, so that the receiver also wakes up if the state machine calls runtime.Goexit,
		// as t.Fatal does.
		defer close(done)
		done <- r.run()
	}()
	for {
		select {
		case violation := <-done:
			m := r.judge(violation)
			r.close()
			if m.text == "" {
				m.text = r.delayed.finish()
			}
			return m
		case <-time.After(waitLimit):
		}
		if c := r.call.Load(); c != nil && time.Since(c.begun) >= waitLimit {
			return mistake{text: "the state machine does not return from " + c.what +
				"\nIt must not wait for anything, such as the node, or somebody who reads from a channel"}
		}
	}
}

// run runs the simulator. It returns a failure message if the Raft library itself has violated an invariant, and
// otherwise "".
func (r *simulation) run() string {
	commands, sample, room := r.random(0), r.random(1), 0
	for range 100 {
		room = max(room, len(r.command(sample)))
	}
	r.report = sim.Run(sim.Config{Seed: r.seed, User: &sim.User{
		Machine: r.start, Bytes: room,
		Command: func() []byte { return r.command(commands) },
	}})
	f := r.report.Failure
	if f == nil {
		return ""
	}
	return fmt.Sprintf("%s: %s\nThat is a bug of the library, please report it. The last events:\n"+
		"%s\n%s", f.Invariant, f.What, strings.Join(f.Trace, "\n"), f.Stack)
}

func (r *simulation) random(stream uint64) *rand.Rand {
	return rand.New(rand.NewPCG(r.seed, stream))
}

// judge evaluates a finished simulation, and returns the bug that it has exposed, if any. The argument describes an
// invariant of the library that the simulator found violated, or is empty.
func (r *simulation) judge(violation string) mistake {
	if r.failure == "" && violation != "" {
		return mistake{text: violation}
	}
	c := r.checker()
	defer c.close()
	if text := c.find(); text != "" {
		return mistake{text, c}
	}
	if r.failure == "" {
		r.delayed, r.notes = c.prepareDelayedReplay(), c.notes
	}
	return mistake{text: r.failure}
}

// checker returns a checker for the log that the simulated members have applied. Normally that is the log of the most
// advanced member. If a state machine has panicked or returned an error, it is the log up to that failure.
func (r *simulation) checker() *checker {
	newest := r.failed
	for _, m := range r.members {
		m.from.restored = true
		if r.failed == nil && (newest == nil || m.at.Index > newest.Index) {
			newest = m.at
		}
	}
	if r.failed == nil && r.mismatched != nil && !newest.follows(r.mismatched) {
		// Restoring a backup has discarded the entry on which the members disagreed. To diagnose the disagreement,
		// check the log that ends at that entry.
		newest = r.mismatched
	}
	var log []event
	for m := newest; m.before != nil; m = m.before {
		if m.refused {
			m.before.restored = m.before.restored || m.restored
		} else {
			log = append(log, m.event)
		}
	}
	slices.Reverse(log)
	c := newChecker(r.settings, log)
	c.empty, c.mismatch, c.notes, c.restores = r.empty, r.mismatch, r.notes, r.restores
	c.repeat()
	for _, i := range slices.Sorted(maps.Keys(r.members)) {
		m := r.members[i]
		if m.at != newest {
			if m.at.Index == newest.Index {
				c.mismatch = fmt.Sprintf("%s has applied another log than the others: that is a bug of the "+
					"library, please report it", m.id)
			}
			continue
		}
		m.release()
		m.do("Snapshot", func() error {
			s, err := save(m.machine)
			if err == nil {
				c.members = append(c.members, saved{m.id, s})
			}
			return err
		})
	}
	return c
}

func (r *simulation) close() {
	for _, m := range r.members {
		m.close()
	}
}

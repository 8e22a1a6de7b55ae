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

// simulation is one seed of [Simulate].
type simulation struct {
	*settings
	seed     uint64
	members  map[int]*simulated // by their number, with their newest state machines
	moments  []*moment
	restores []*moment // whose snapshots any member has restored
	empty    string    // see checker
	report   record.Report
	later    *later // nil: the run has shown a mistake
	notes    notes

	mismatch   string               // see journal
	mismatched *moment              // where that was seen
	call       atomic.Pointer[call] // the one that runs

	// A panic or an error of a state machine. From then on none is called.
	failure string // empty: all is well
	failed  *moment
}

// moment is a state: the last event that has led to it, and the moment before. There is more than
// one after a moment if a backup of it was restored.
type moment struct {
	event
	number     int // in simulation.moments
	before     *moment
	after      map[raft.Index]*moment
	configured raft.Index // of the newest configuration
	// refused says that the command panics on trial. A real member would have kept it out of the log, so no simulated
	// member applies it.
	refused bool
}

// follows reports whether this state results from another one.
func (m *moment) follows(other *moment) bool {
	for m != nil && m != other {
		m = m.before
	}
	return m != nil
}

func newSimulation(s *settings, seed uint64) *simulation {
	r := &simulation{settings: s, seed: seed, members: map[int]*simulated{}}
	r.moments = []*moment{{after: map[raft.Index]*moment{}}}
	return r
}

// next returns the moment after an event. It is new if no member has come there before.
func (r *simulation) next(before *moment, e event) (m *moment, isNew bool) {
	if m = before.after[e.Index]; m != nil {
		return m, false
	}
	m = &moment{event: e, number: len(r.moments), before: before, after: map[raft.Index]*moment{},
		configured: max(before.configured, e.configuration.Index)}
	before.after[e.Index] = m
	r.moments = append(r.moments, m)
	return m, true
}

// check runs the seed, and returns what is wrong.
func (r *simulation) check() mistake {
	c := newChecker(r.settings, nil)
	r.empty = c.begin().begun
	c.close()
	done := make(chan string, 1)
	go func() {
		defer close(done) // the state machine may end the goroutine
		done <- r.run()
	}()
	for {
		select {
		case violation := <-done:
			m := r.judge(violation)
			if r.close(); m.text == "" {
				m.text = r.later.finish()
			}
			return m
		case <-time.After(patience):
		}
		if c := r.call.Load(); c != nil && time.Since(c.begun) >= patience {
			return mistake{text: "the state machine does not return from " + c.what +
				"\nIt must not wait for anything, such as the node, or somebody who reads from a channel"}
		}
	}
}

// run runs the simulator, and returns which invariant of the library did not hold.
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

// judge looks for a mistake after the run.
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
		r.later, r.notes = c.prepareLater(), c.notes
	}
	return mistake{text: r.failure}
}

// checker returns a checker for all that the newest state results from.
func (r *simulation) checker() *checker {
	newest := r.failed
	for _, m := range r.members {
		m.from.restored = true
		if r.failed == nil && (newest == nil || m.at.Index > newest.Index) {
			newest = m.at
		}
	}
	if r.failed == nil && r.mismatched != nil && !newest.follows(r.mismatched) {
		newest = r.mismatched // a restored backup has undone it since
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
	c.empty, c.mismatch, c.notes = r.empty, r.mismatch, r.notes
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

package rafttest

import (
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// maxRacedEntries bounds the time that [checker.raceIsolatedMethods] takes.
const maxRacedEntries = 200

// raceIsolatedMethods lets the race detector check the declaration typed.Isolated. If a report of a data race has led you
// here, a command or a query uses a variable outside its state, and one of them changes it. Move that variable into the
// state, or remove the option.
//
// In a running group, messages and locks usually order the methods by accident, which hides their races. Here each command
// runs on two state machines at once, while two others run the test's queries.
func (c *checker) raceIsolatedMethods(first *replayRun) string {
	if m, ok := first.machine.(typedMachine); !ok || !raceDetector || !m.TypedIsolated() {
		return ""
	}
	writers, readers := []*replayRun{c.begin(), c.begin()}, []*replayRun{c.begin(), c.begin()}
	for i, e := range c.log[:min(c.numApplied, maxRacedEntries)] {
		var all sync.WaitGroup
		for _, t := range writers {
			if e.Kind != raft.EntryCommand {
				c.apply(t, i, i+1, 1)
				continue
			}
			// Bypass c.apply and c.ask, whose counters would order the goroutines.
			entry := e.Entry
			entry.Data = slices.Clone(entry.Data)
			all.Go(func() { ignorePanic(func() { t.machine.Apply(entry) }) })
		}
		for _, t := range readers {
			all.Go(func() {
				for _, q := range c.queries {
					ignorePanic(func() { t.machine.(typedMachine).TypedAnswer(q.name, []byte(q.arg)) })
				}
			})
		}
		all.Wait()
		for _, t := range readers {
			c.apply(t, i, i+1, 1)
		}
	}
	return ""
}

// ignorePanic calls f. Other checks report the panics that matter.
func ignorePanic(f func()) {
	defer func() { _ = recover() }()
	f()
}

package rafttest

import (
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// refuseDuplicate returns the data of e as a leader would append it. A command that would leave a duplicate in a unique
// index is marked as refused. Only leaders check for duplicates, so this is needed for each command that rafttest adds
// to a log directly.
func refuseDuplicate(m fsm.StateMachine, e raft.Entry) []byte {
	if t, typed := m.(typedMachine); typed {
		return t.TypedRefuseDuplicate(e)
	}
	return e.Data
}

// maxRebuilds limits at how many points of the log findStaleMaps calls the function of typed.Rebuild. Calling it after
// every command would take quadratic time.
const maxRebuilds = 64

// findStaleMaps records a warning if a command leaves a typed.Map that is not stored different from the result of
// typed.Rebuild.
func (c *checker) findStaleMaps() {
	if c.state != nil {
		// With WithState, the test has said which fields matter.
		return
	}
	stride := len(c.log)/maxRebuilds + 1
	sound, stale := c.firstStale(0, stride)
	if stale != nil && stride > 1 {
		sound, stale = c.firstStale(sound, 1)
	}
	for _, text := range stale {
		field, _, _ := strings.Cut(text, " ")
		c.notes.add(note{"stale " + field, fmt.Sprintf("after %s, %s", c.event(sound), text)})
	}
}

// firstStale replays the log, and compares the unstored Maps with the result of typed.Rebuild every stride entries,
// beginning after c.log[:from]. It returns the first differences, and the length of the log at the comparison before.
func (c *checker) firstStale(from, stride int) (sound int, stale []string) {
	t := c.begin()
	c.apply(t, 0, from, 1)
	for sound = from; sound < len(c.log); sound += stride {
		c.apply(t, sound, min(sound+stride, len(c.log)), 1)
		if stale = t.machine.(typedMachine).TypedStaleMaps(); stale != nil {
			break
		}
	}
	return sound, stale
}

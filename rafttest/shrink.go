package rafttest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// shrink looks for a short log that shows the same mistake (delta debugging). It removes halves of the log, then
// smaller and smaller parts, until nothing more can be removed or late returns true. It returns the message for the
// shortest log. It returns mistake unchanged if the mistake is a hang, or if replaying the whole log without the
// members' states does not reproduce it.
func (c *checker) shrink(mistake string, late func() bool) string {
	log := c.log
	try := func(part []event) bool {
		p := newChecker(c.settings, part)
		p.empty = c.empty
		defer p.close()
		again := p.find()
		if again == "" || p.found != c.found {
			return false
		}
		log, mistake = part, again+p.history()
		return true
	}
	if c.found == hangs || !try(log) {
		return mistake
	}
	for size := len(log) / 2; size > 0 && !late(); {
		before := len(log)
		for i := len(log) - size; i > -size && !late(); i -= size {
			try(append(slices.Clone(log[:max(i, 0)]), log[i+size:]...))
		}
		if size > 1 || len(log) == before {
			size /= 2
		}
	}
	return mistake
}

// history shows the last commands with their results.
func (c *checker) history() string {
	const most = 20
	var b strings.Builder
	var t *replayRun
	if c.found != panics {
		t = c.replay(1)
	}
	if len(c.log) > most {
		fmt.Fprintf(&b, "\n  ... %d earlier entries", len(c.log)-most)
	}
	for i := max(0, len(c.log)-most); i < len(c.log); i++ {
		if c.log[i].Kind != raft.EntryCommand {
			continue
		}
		b.WriteString("\n  " + c.event(i))
		if t != nil {
			b.WriteString(" returns " + brief(t.results[i]))
		}
	}
	if b.Len() == 0 {
		return "" // the mistake shows without any command
	}
	return "\nThese commands are enough to show it:" + b.String()
}

package rafttest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// shrink minimizes a log that exposes a bug (delta debugging), and returns the failure message for the shortest log
// that it finds. It removes halves of the log, then smaller and smaller parts, as long as the same check fails. It
// stops when nothing more can be removed, or when late() reports that time is up.
//
// It returns the original message if the bug is a hang, or can't be reproduced from the log alone.
func (c *checker) shrink(mistake string, late func() bool) string {
	log := c.log
	try := func(part []event) bool {
		p := newChecker(c.settings, part)
		p.empty, p.isShrinking = c.empty, true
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

// history formats the last commands of the log and their results, for a failure message.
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
		return ""
	}
	return "\nThese commands are enough to show it:" + b.String()
}

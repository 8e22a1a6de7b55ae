package main

import (
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// The first release of this program counted its revisions, so a restore took them back. This file lets its logs and
// snapshots keep their meaning. In a new program, leave the file out, and use e.Index as the revision.

// counter is the part of the [Store] that only this file uses.
type counter struct {
	// Rev is the last revision that was counted.
	Rev uint64
	// ByIndex is true from the first command on that only later releases have.
	ByIndex bool
}

var (
	countedWrite = typed.Command(app, "write", (*Store).write)
	// replacesCountedWrite keeps writes working during the rolling upgrade.
	replacesCountedWrite = typed.Fallback(countedWrite, func(w Write) (Write, bool) { return w, true }, func(i Item) Item { return i })
)

// revision returns the revision of a change.
func (c *counter) revision(e raft.Entry) uint64 {
	if c.ByIndex {
		return c.Rev + uint64(e.Index) // above all that were counted
	}
	c.Rev++
	return c.Rev
}

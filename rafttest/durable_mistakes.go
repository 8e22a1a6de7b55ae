package rafttest

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// dependsOnConnection replays the log on a database that is reopened between commands.
func (c *checker) dependsOnConnection(first *replayRun) string {
	if c.databases == nil {
		return ""
	}
	// The database is reopened after each of the first entries, and about as often in the rest of the log.
	const dense = 200
	dir := c.databases.newDir()
	t := c.newRun(c.databases.mustOpen(dir))
	defer func() { discard(t.machine) }()
	var members raft.Configuration
	for i, e := range c.log {
		c.apply(t, i, i+1, 1)
		if e.Kind == raft.EntryConfiguration {
			members = e.configuration
			continue
		}
		if i >= dense && i%(len(c.log)/dense) != 0 {
			continue
		}
		_, syncErr := t.machine.(fsm.Durable).Applied()
		discard(t.machine)
		t.machine = nil // mustOpen may end the goroutine
		t.machine = c.databases.mustOpen(dir)
		got, err := t.machine.(fsm.Durable).Applied()
		if err = cmp.Or(syncErr, err); err != nil || got != e.Index {
			return fmt.Sprintf("Applied returns %d, %v when the database is reopened after %s\nStore the index in the "+
				"database, and keep that in the given directory", got, err, c.event(i))
		}
		configure(t.machine, members)
	}
	t.state = c.stateOf(t.machine)
	if d := c.differ(first, t, 0); d != "" {
		return "the same log gives different results if the database is reopened between commands: " + d + "\nCommands must " +
			"use only what is stored: no variables, temporary tables, or values of a connection such as last_insert_rowid(). " +
			"OnConfiguration must change nothing when it gets a configuration again"
	}
	return ""
}

// losesRestoredState checks that a database still has a restored state, and its index, after it is reopened.
func (c *checker) losesRestoredState(*replayRun) string {
	if c.databases == nil || c.numApplied == 0 {
		return ""
	}
	dir, meta := c.databases.newDir(), c.metaAt(c.numApplied)
	m := c.databases.mustOpen(dir)
	defer func() { discard(m) }()
	if c.restoreAs(m, meta, c.saved[c.numApplied]) != nil {
		return ""
	}
	want := c.stateOf(m)
	_, syncErr := m.(fsm.Durable).Applied()
	discard(m)
	m = nil // mustOpen may end the goroutine
	m = c.databases.mustOpen(dir)
	const advice = "\nRestore must store the new state in the database, together with the index of Meta().Last"
	got, err := m.(fsm.Durable).Applied()
	if err = cmp.Or(syncErr, err); err != nil || got != meta.Last.Index {
		return fmt.Sprintf("Applied returns %d, %v when the database is reopened after Restore of the snapshot at %s%s", got, err,
			c.event(c.numApplied-1), advice)
	}
	configure(m, meta.Configuration)
	if state := c.stateOf(m); state != want {
		return "a restored state is another one when the database is reopened: " + difference(want, state) + advice
	}
	return ""
}

var (
	// realStart is read outside any bubble.
	realStart = time.Now()
	isoDate   = regexp.MustCompile(`20[1-9]\d-[01]\d-[0-3]\d`)
)

// readsRealClock looks for today's date. A database that is written in C does not see the virtual clock, so no replay
// shows that it reads the date. But virtual time begins in the year 2000, so the real date stands out.
func (c *checker) readsRealClock(first *replayRun) string {
	if c.databases == nil {
		return ""
	}
	dates := isoDate.FindAllString(first.state+"\n"+strings.Join(first.results, "\n"), -1)
	given := map[string]bool{}
	note := func(text string) {
		for _, date := range isoDate.FindAllString(text, -1) {
			given[date] = true
		}
	}
	note(first.begun)
	for _, e := range c.log {
		note(string(e.Data))
	}
	dates = slices.DeleteFunc(dates, func(date string) bool { return given[date] })
	if len(dates) == 0 {
		return ""
	}
	// A program that also computes earlier dates may have hit today's by chance.
	earliest := slices.Min(dates)
	if earliest != realStart.Format(time.DateOnly) && earliest != realStart.UTC().Format(time.DateOnly) {
		return ""
	}
	return fmt.Sprintf("the state or a result has today's real date, %s, which is in no command\nThe state must not depend on "+
		"the clock: pass the entry's Time to the database, instead of using date('now') or CURRENT_TIMESTAMP", earliest)
}

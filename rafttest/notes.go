package rafttest

import (
	"cmp"
	"slices"
)

// WithStrictChecks makes the test fail for the following likely bugs in a typed command. By default they are only
// reported in the test's log, because a correct program may do the same on purpose:
//
//   - The command changes the state and then returns an error, in an application with typed.NoRollback.
//   - The command panics on trial, so that the group refuses it and goes on.
//   - The command leaves a typed.Map that is not stored different from what the function of typed.Rebuild makes.
//
// [Group.SameState], [Group.Chaos] and [Simulate] look for these bugs, and always fail for a lost change to a value of a
// typed.Map. With this option, a [Group] also looks for all of them when its test ends.
func WithStrictChecks() Option { return func(s *settings) { s.strict = true } }

// note describes a likely bug that fails the test only with [WithStrictChecks].
type note struct {
	// topic identifies a warning, so that it is reported only once. It consists of the kind of bug, the command's name
	// and, if any, the field.
	topic string
	text  string
}

func (n note) String() string {
	return "rafttest: this fails the test only with WithStrictChecks: " + n.text
}

// notes is a list of warnings about likely bugs, without duplicates.
type notes []note

func (all notes) has(topic string) bool {
	return slices.ContainsFunc(all, func(n note) bool { return n.topic == topic })
}

// add appends the warnings that are not in the list yet, and returns those that it has appended.
func (all *notes) add(found ...note) (added notes) {
	before := len(*all)
	for _, n := range found {
		if !all.has(n.topic) {
			*all = append(*all, n)
		}
	}
	return (*all)[before:]
}

// commandsSlip returns a failure message for a lost change. It records the likely bugs that [WithStrictChecks] documents as
// warnings in c.notes. If that option is set, it returns the first warning as a failure message. Otherwise it returns "".
func (c *checker) commandsSlip(first *replayRun) string {
	if _, typed := first.machine.(typedMachine); !typed {
		return ""
	}
	if lost := c.findSlips(first); lost != "" || !c.strict || len(c.notes) == 0 {
		return lost
	}
	return c.notes[0].text
}

func (c *checker) findSlips(first *replayRun) (lost string) {
	if !c.strict {
		// The checks below encode intermediate values that the program itself never stores, so its codec may panic on
		// them. Without WithStrictChecks, that must not fail the test.
		defer func() { _ = recover() }()
	}
	lost = c.firstLostChange()
	if lost == "" {
		c.findChangesBeforeErrors(first)
		c.findStaleMaps()
	}
	return lost
}

// commandName returns the name of the command in c.log[i]. The state machine must come from package typed.
func (c *checker) commandName(t *replayRun, i int) string {
	name, _, _ := t.machine.(typedMachine).TypedCommand(c.log[i].Data)
	return name
}

// logNotes writes warnings to the test's log, except for those that this test has already reported.
func (g *Group) logNotes(found notes) {
	g.t.Helper()
	for _, n := range g.noted.add(found...) {
		g.t.Log(n.String())
	}
}

// checkSlips runs the checks of [WithStrictChecks] at the end of a test that has set this option. Other tests are
// skipped, because the checks replay the log, which not every test supports.
func (g *Group) checkSlips() {
	c := g.checker()
	defer c.close()
	if !c.strict || c.backup || c.numApplied == g.checked {
		return
	}
	mistake := c.guard(func() string { return c.commandsSlip(c.firstReplay()) })
	// A negative c.found means that the state machine has panicked or hung. Don't report that, because the test may
	// have provoked it on purpose.
	if mistake != "" && c.found >= 0 && !c.obsolete {
		g.t.Errorf("rafttest: %s%s", mistake, g.replay)
	}
}

// orMissing shortens the text of a field's value for a failure message. It returns "missing" for an empty text.
func orMissing(leaf string) string { return brief(cmp.Or(leaf, "missing")) }

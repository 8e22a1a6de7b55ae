package rafttest

import (
	"cmp"
	"slices"
)

// WithStrictChecks makes the test fail for the following likely bugs in a typed command. By default they are only
// reported in the test's log, because a correct program may do the same on purpose:
//
//   - The command changes a value of a typed.Map through a pointer, slice or map, and does not store the value
//     afterwards. A forgotten Set after an assignment to the copy itself is not noticed: use Map.Update.
//   - The command changes the state and then returns an error, in an application without typed.Atomic.
//   - The command panics in an application with typed.Atomic, which refuses the command and goes on.
//
// [Group.SameState], [Group.Chaos] and [Simulate] look for these bugs. With this option, a [Group] also looks for them
// when its test ends.
func WithStrictChecks() Option { return func(s *settings) { s.strict = true } }

// note describes a likely bug that fails the test only with [WithStrictChecks].
type note struct {
	// topic is the key by which notes are deduplicated. It names the kind of bug, the command and, if any, the field.
	topic string
	text  string
}

// String returns the note as it is logged.
func (n note) String() string {
	return "rafttest: this fails the test only with WithStrictChecks: " + n.text
}

// notes has the first note on each topic.
type notes []note

func (all notes) has(topic string) bool {
	return slices.ContainsFunc(all, func(n note) bool { return n.topic == topic })
}

// add adds the notes whose topics are new, and returns them.
func (all *notes) add(found ...note) (added notes) {
	before := len(*all)
	for _, n := range found {
		if !all.has(n.topic) {
			*all = append(*all, n)
		}
	}
	return (*all)[before:]
}

// commandsSlip looks for the likely bugs that [WithStrictChecks] lists, and adds them to c.notes. It returns the first
// as a mistake only if that option is set.
func (c *checker) commandsSlip(first *replayRun) string {
	if _, typed := first.machine.(typedMachine); !typed {
		return ""
	}
	c.findSlips(first)
	if !c.strict || len(c.notes) == 0 {
		return ""
	}
	return c.notes[0].text
}

func (c *checker) findSlips(first *replayRun) {
	if !c.strict {
		// These checks encode values that the program never stores. A panic in that encoding must not fail the test.
		defer func() { _ = recover() }()
	}
	c.findLostChanges()
	c.findChangesBeforeErrors(first)
}

// commandName returns the name of the typed command of an event.
func (c *checker) commandName(t *replayRun, i int) string {
	name, _, _ := t.machine.(typedMachine).TypedCommand(c.log[i].Data)
	return name
}

// logNotes logs the notes whose topics have not been reported in this test yet.
func (g *Group) logNotes(found notes) {
	g.t.Helper()
	for _, n := range g.noted.add(found...) {
		g.t.Log(n.String())
	}
}

// checkSlips runs the checks of [WithStrictChecks] when the test ends, if there are commands that no [Group.SameState]
// has seen. It does nothing without that option, because a test that never calls SameState may have commands that
// can't be applied again.
func (g *Group) checkSlips() {
	c := g.checker()
	defer c.close()
	if !c.strict || c.backup || c.numApplied == g.checked {
		return
	}
	mistake := c.guard(func() string { return c.commandsSlip(c.firstReplay()) })
	if mistake != "" && c.found >= 0 { // ignore a panic or a hang, which the test may cause on purpose
		g.t.Errorf("rafttest: %s%s", mistake, g.replay)
	}
}

// orMissing returns one of the [leaves] of a value as it is shown in messages.
func orMissing(leaf string) string { return brief(cmp.Or(leaf, "missing")) }

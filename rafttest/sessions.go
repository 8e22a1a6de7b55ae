package rafttest

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// WithSessions declares that the program applies its commands with idempotency keys or in client sessions; see
// node.OnceByKey. The group stores the result of such a command in order to return it to a retry. With this option, the
// test fails for any result that can't be stored, such as a struct with unexported fields.
//
// Without this option, such a result fails the test only if the test itself has applied the command with a key or in a
// session. Even then, an error that errors.Is still matches only causes a warning: the program may not need its type.
func WithSessions() Option { return func(s *settings) { s.sessions = true } }

// losesResults looks for a command result that a client session could not store across a restart. If the program uses
// sessions, it returns a failure message. Otherwise it leaves a warning in c.hint.
func (c *checker) losesResults(first *replayRun) string {
	var second *replayRun
	for i, e := range c.log[:c.numApplied] {
		needed, value := c.sessions || e.inSession, first.values[i]
		if e.Kind != raft.EntryCommand || (!needed && c.hint != "") {
			continue
		}
		stored, loss := apply.Stored(value)
		problem := loss.String()
		switch {
		case loss.OnlyType:
			needed = c.sessions
		case loss.Type != nil:
		case !isOtherError(stored, value):
			continue
		default:
			if second == nil {
				second = c.replay(1)
			}
			// An error that two runs share is a sentinel.
			if isOtherError(second.values[i], value) {
				continue
			}
			problem = "it would be a copy, which errors.Is does not match. Don't register the type of a sentinel with encoding/gob"
		}
		mistake := fmt.Sprintf("%s returns %s. If the command is retried with a key or in a session after a restart, %s. "+
			"Package typed stores results for you", c.event(i), brief(first.results[i]), problem)
		if needed {
			return mistake
		}
		c.hint = cmp.Or(c.hint, "this fails the test only with WithSessions: "+mistake)
	}
	return ""
}

// isOtherError reports whether both results are errors, and errors.Is does not match the first with the second.
func isOtherError(result, target any) bool {
	err, _ := result.(error)
	want, _ := target.(error)
	return err != nil && want != nil && !errors.Is(err, want)
}

// checkSessions checks, at the end of a test that uses client sessions, that all command results would survive a
// restart. It does nothing if [Group.SameState] has already checked all commands.
func (g *Group) checkSessions() {
	c := g.checker()
	defer c.close()
	used := c.sessions
	for _, e := range c.log {
		used = used || e.inSession
	}
	if !used || c.backup || c.numApplied == g.checked {
		return
	}
	mistake := c.guard(func() string { return c.losesResults(c.firstReplay()) })
	// A negative c.found means that the state machine has panicked or hung. Don't report that, because the test may
	// have provoked it on purpose.
	if mistake != "" && c.found >= 0 && !c.obsolete {
		g.t.Errorf("rafttest: %s", mistake)
	} else if mistake == "" && c.hint != "" {
		g.t.Log("rafttest: " + c.hint)
	}
}

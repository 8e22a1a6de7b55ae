package rafttest

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// WithSessions declares that the program applies its commands in client sessions; see node.Once. A session stores a
// command's result in order to return it to a retry. With this option, the test fails for any result that would not
// survive a restart, such as a sentinel error, or a struct that is not registered with encoding/gob.
//
// Without this option, such a result fails the test only if the test itself has applied the command in a session. Even
// then, an error value only causes a warning: its text survives, and the program may need no more than that.
func WithSessions() Option { return func(s *settings) { s.sessions = true } }

// losesResults looks for a command result that a client session could not store across a restart. If the program uses
// sessions, it returns a failure message. Otherwise it leaves a warning in c.hint.
func (c *checker) losesResults(first *replayRun) string {
	var second *replayRun
	for i, e := range c.log[:c.numApplied] {
		needed, value := c.sessions || e.inSession, first.values[i]
		if e.Kind != raft.EntryCommand || (!needed && c.hint != "") || apply.Repeatable(value) {
			continue
		}
		problem := fmt.Sprintf("would be lost\nReturn a number, a string or a []byte, or register the "+
			"type with gob.Register(%T{}) and export its fields", value)
		if err, ok := value.(error); ok {
			if second == nil {
				second = c.replay(1)
			}
			again, _ := second.values[i].(error)
			if onlyText(err, again) {
				continue
			}
			needed = c.sessions
			problem = "would come back as its text, so errors.Is and errors.As would fail\nReturn a code " +
				"instead, or an error of a type that is registered with encoding/gob"
		}
		mistake := fmt.Sprintf("%s returns %s, a %T. If a session repeats the command after a restart, "+
			"that %s. Package typed does this for you", c.event(i), brief(first.results[i]), value, problem)
		if needed {
			return mistake
		}
		c.hint = cmp.Or(c.hint, "this fails the test only with WithSessions: "+mistake)
	}
	return ""
}

// onlyText reports whether err is a plain message that wraps no sentinel or custom error type. The second argument is
// the error from a rerun of the same command. An error value that both runs share is a sentinel.
func onlyText(err, again error) bool {
	if t := reflect.TypeOf(err); t.Kind() != reflect.Pointer ||
		(t.Elem().PkgPath() != "errors" && t.Elem().PkgPath() != "fmt") || errors.Is(again, err) {
		return false
	}
	wrapped := []error{errors.Unwrap(err)}
	if several, ok := err.(interface{ Unwrap() []error }); ok {
		wrapped = several.Unwrap()
	}
	for _, inner := range wrapped {
		if inner != nil && !onlyText(inner, again) {
			return false
		}
	}
	return true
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

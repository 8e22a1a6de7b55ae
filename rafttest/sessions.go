package rafttest

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// WithSessions declares that the program applies its commands in sessions; see node.Once. The test then fails for any
// result that a retry would not get after a restart, such as a struct that is not registered with encoding/gob, or a
// sentinel error. Without this option, only the commands that the test itself applies in a session can fail the test,
// and an error result is only logged, because a program may compare errors by their text.
func WithSessions() Option { return func(s *settings) { s.sessions = true } }

// losesResults looks for a result that a session could not return to a retry after a restart. Such a result is a
// mistake only in a program with sessions. For other programs, losesResults sets c.hint.
func (c *checker) losesResults(first *replayRun) string {
	var second *replayRun
	for i, e := range c.log[:c.numApplied] {
		needed, value := c.sessions || e.inSession, first.values[i]
		if e.Kind != raft.EntryCommand || !needed && c.hint != "" || apply.Repeatable(value) {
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

// onlyText reports whether err contains no sentinel or custom type that errors.Is or errors.As could find. The
// parameter again is the error that another state machine returned for the same command. A sentinel is recognized by
// being part of both errors.
func onlyText(err, again error) bool {
	if t := reflect.TypeOf(err); t.Kind() != reflect.Pointer ||
		t.Elem().PkgPath() != "errors" && t.Elem().PkgPath() != "fmt" || errors.Is(again, err) {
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

// checkSessions runs losesResults when the test ends, if the test uses sessions and has applied commands since its
// last [Group.SameState].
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
	if mistake != "" && c.found >= 0 { // ignore a panic or a hang, which the test may cause on purpose
		g.t.Errorf("rafttest: %s", mistake)
	} else if mistake == "" && c.hint != "" {
		g.t.Log("rafttest: " + c.hint)
	}
}

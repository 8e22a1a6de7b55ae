package statetype

import (
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/eventlog"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file repeats commands that were rolled back, without their methods. Call [Savepoint.Redo] with the [Changes] of each
// command in turn, and then [Savepoint.Resume] with the [Image] that the last command has left.

// Changes is what one command has done to the Maps and the Logs of a state.
type Changes struct {
	writes []btree.Write
	logs   []logChange
}

type logChange struct {
	// log is an index of rollbackPlan.logs.
	log    int
	change *eventlog.Change
}

// Changes returns the changes since [Savepoint.Begin]. It returns false if the command has replaced a whole Map, or events
// of a Log.
func (s *Savepoint) Changes() (c Changes, complete bool) {
	for _, at := range s.plan.tables {
		if !pack.TableIn(at.in(s.state)).SharesEntries(pack.TableIn(at.in(s.before))) {
			return Changes{}, false
		}
	}
	for i, at := range s.plan.logs {
		change, ok := logIn(at.in(s.state)).ChangeSince(logIn(at.in(s.before)))
		if !ok {
			return Changes{}, false
		}
		if change != nil {
			c.logs = append(c.logs, logChange{i, change})
		}
	}
	c.writes = s.journal.Writes()
	return c, true
}

// Redo repeats the changes of a command. s must have begun with [Savepoint.Enclose], and its Maps and Logs must have the
// content that the command has found.
func (s *Savepoint) Redo(c Changes) {
	for _, at := range s.plan.tables {
		pack.TableIn(at.in(s.state)).Track(&s.journal)
	}
	s.journal.Redo(c.writes)
	for _, l := range c.logs {
		logIn(s.plan.logs[l.log].in(s.state)).Redo(l.change)
	}
}

// Image holds all fields of a state except its Maps and Logs. No later command changes the small fields that the image
// refers to, provided that the command has a [Savepoint].
type Image struct{ state reflect.Value }

// Image returns the present fields of the state.
func (s *Savepoint) Image() Image { return Image{shallowCopy(s.state)} }

// Resume assigns the fields of an image to the state.
func (s *Savepoint) Resume(image Image) {
	for _, at := range s.plan.tables {
		*pack.TableIn(at.in(image.state)) = *pack.TableIn(at.in(s.state))
	}
	for _, at := range s.plan.logs {
		*logIn(at.in(image.state)) = *logIn(at.in(s.state))
	}
	s.state.Set(image.state)
}

package typed

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/dump"
	"github.com/jraft-go/jraft/typed/internal/eventlog"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// This file implements bridge.Machine, for the command "inspect" of package service.

// Blank implements bridge.Machine.
func (m describer) Blank() bridge.Machine { return m.app.newMachine().(bridge.Machine) }

// PrintState implements bridge.Machine.
func (m *machine) PrintState(w io.Writer) (err error) {
	unreadable := m.store.View(func(v store.View) {
		err = dump.Write(w, v.State, dump.Options{Lines: true, Replace: replaceLog})
	})
	return cmp.Or(unreadable, err)
}

// Records implements bridge.Machine.
func (m *machine) Records(visit func(bridge.Record) error) (err error) {
	unreadable := m.store.View(func(v store.View) {
		err = dump.Records(v.State, dump.Options{Replace: replaceLog}, visit)
	})
	return cmp.Or(unreadable, err)
}

// PrintDuplicates implements bridge.Machine.
func (m *machine) PrintDuplicates(w io.Writer, index string) (err error) {
	unreadable := m.store.View(func(v store.View) {
		all, unknown := m.app.state.ListDuplicates(v.State, index)
		if unknown != nil {
			err = unknown
			return
		}
		list := dump.List(func(yield func(any) bool) {
			all(func(d statetype.Duplicate) bool { return yield(&d) })
		})
		err = dump.Write(w, &list, dump.Options{Lines: true})
	})
	return cmp.Or(unreadable, err)
}

// PrintCommand implements bridge.Machine.
func (m describer) PrintCommand(cmd []byte) bridge.PrintedCommand {
	if string(cmd) == bridge.End {
		return bridge.PrintedCommand{Name: "end", Kind: "library"}
	}
	c, err := wire.DecodeEnvelope(cmd)
	if err != nil {
		return bridge.PrintedCommand{Kind: "command", Err: err}
	}
	name, own := bytes.CutPrefix(c.Name, []byte(wire.OwnPrefix))
	p := bridge.PrintedCommand{Name: string(name), Kind: "command"}
	command := m.app.commands[string(c.Name)]
	if own || slices.ContainsFunc(m.app.feeds, func(f *feed) bool { return f.receipt.method == command }) {
		p.Kind = "library"
	} else if command != nil && command.alarm {
		p.Kind = "alarm"
	}
	if c.Keyed {
		p.Key = c.Key[:]
	}
	switch {
	case string(c.Name) == wire.TrimName:
		p.Argument = []byte(dump.Quote(string(c.Arg)))
	case wire.IsControl(c.Name):
	case command == nil:
		p.Err = errors.New("this program has no such command")
	case c.OwnCodec != (m.app.codec != nil):
		p.Err = wire.ErrOtherCodec
	default:
		p.Argument, p.Err = command.printArgument(c.Arg)
	}
	return p
}

func (m *method) printArgument(encoded []byte) (text []byte, err error) {
	// Turn a panic in the user's codec into an error.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("decoding the argument panics: %v", p)
		}
	}()
	arg := m.args.Zero()
	err = m.args.Decode(encoded, arg)
	var b bytes.Buffer
	if err == nil {
		err = dump.Write(&b, arg, dump.Options{})
	}
	if err != nil {
		return nil, fmt.Errorf("the argument: %w", err)
	}
	return b.Bytes(), nil
}

// PrintReply implements bridge.Machine.
func (m describer) PrintReply(value any) (bridge.Outcome, string) {
	if err, ok := value.(error); ok {
		return bridge.Rejected, err.Error()
	}
	reply, _ := value.([]byte)
	switch {
	case len(reply) == 0, reply[0] == wire.ReplyResult, reply[0] == wire.ReplyLost:
		return bridge.Applied, ""
	case reply[0] == wire.ReplyRefusal:
		r := wire.NewReader(reply[1:])
		return bridge.Refused, string(r.Bytes())
	case reply[0] == wire.ReplyPanicked:
		return bridge.Rejected, "it has panicked on trial: " + string(reply[1:])
	case reply[0] == wire.ReplyExpired:
		return bridge.Rejected, "its key has expired"
	case reply[0] == wire.ReplyNeedsExpiry:
		return bridge.Rejected, errNeedsExpiry.Error()
	case reply[0] == wire.ReplyReused:
		return bridge.Rejected, ErrKeyReused.Error()
	}
	return bridge.Rejected, string(reply[1:])
}

// Runs implements bridge.Machine.
func (m *machine) Runs() uint64 { return m.runner.runs.Load() }

// printedLog is a [Log] as an operator sees it.
type printedLog struct {
	// Dropped counts the old events that the Log has discarded.
	Dropped uint64 `json:"dropped"`
	Limit   uint64 `json:"limit"`
	// Undelivered is the number of events still to be sent to each consumer, by name.
	Undelivered map[string]uint64 `json:"undelivered"`
	Events      dump.List         `json:"events"`
}

type printedEvent struct {
	Cursor Cursor     `json:"cursor"`
	Index  raft.Index `json:"index"`
	Time   time.Time  `json:"time"`
	Key    string     `json:"key"`
	Value  any        `json:"value"`
}

func (l *Log[T]) content() (*eventlog.Log, reflect.Type) { return &l.events, reflect.TypeFor[T]() }

// replaceLog returns a *printedLog for a *Log, and nil for anything else.
func replaceLog(pointer any) any {
	holder, ok := pointer.(interface {
		content() (*eventlog.Log, reflect.Type)
	})
	// Leave anything but a Log unchanged. That includes a struct that embeds a Log, because its other fields must be
	// printed too.
	if !ok || reflect.TypeOf(pointer).Elem().NumField() > 1 {
		return nil
	}
	l, valueType := holder.content()
	p := &printedLog{Dropped: l.DroppedAfter(eventlog.Position{}), Limit: l.Limit(), Undelivered: maps.Collect(l.Consumers)}
	p.Events = func(yield func(any) bool) {
		packed, unfit := pack.Compile(valueType, pack.Rules{})
		for e := range l.All {
			value := reflect.New(valueType).Interface()
			if unfit != nil || packed.Decode([]byte(e.Value), value) != nil {
				value = map[string][]byte{"undecodable": []byte(e.Value)}
			}
			if !yield(&printedEvent{cursorOf(e.End), e.Index, e.Time, e.Key, value}) {
				return
			}
		}
	}
	return p
}

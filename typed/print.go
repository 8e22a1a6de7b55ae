package typed

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/dump"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file implements bridge.Machine, for the command "inspect" of package service.

// Blank implements bridge.Machine.
func (m printer) Blank() bridge.Machine { return m.app.newMachine().(bridge.Machine) }

// PrintState implements bridge.Machine.
func (m printer) PrintState(w io.Writer) (err error) {
	unreadable := m.view(func(state any) {
		err = dump.Write(w, state, dump.Options{Lines: true, Replace: replaceLog})
	})
	return cmp.Or(unreadable, err)
}

// PrintCommand implements bridge.Machine.
func (m printer) PrintCommand(cmd []byte) bridge.PrintedCommand {
	if string(cmd) == bridge.End {
		return bridge.PrintedCommand{Name: "end", Kind: "library"}
	}
	c, err := decodeEnvelope(cmd)
	if err != nil {
		return bridge.PrintedCommand{Kind: "command", Err: err}
	}
	name, own := bytes.CutPrefix(c.name, []byte(commandMagic[:1]))
	p := bridge.PrintedCommand{Name: string(name), Kind: "command"}
	command := m.app.commands[string(c.name)]
	if own || slices.ContainsFunc(m.feeds, func(f *feed) bool { return f.receipt.method == command }) {
		p.Kind = "library"
	} else if command != nil && command.alarm {
		p.Kind = "alarm"
	}
	if c.keyed {
		p.Key = c.key[:]
	}
	switch {
	case string(c.name) == trimName:
		p.Argument = []byte(dump.Quote(string(c.arg)))
	case isControl(c.name):
	case command == nil:
		p.Err = errors.New("this program has no such command")
	case c.ownCodec != (m.app.codec != nil):
		p.Err = errOtherCodec
	default:
		p.Argument, p.Err = command.printArgument(c.arg)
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
	arg := reflect.New(m.args.goType).Interface()
	if own := m.app.codec; own != nil {
		err = own.unmarshal(bytes.Clone(encoded), arg)
	} else {
		err = m.args.packed.Decode(encoded, arg)
	}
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
func (m printer) PrintReply(value any) (bridge.Outcome, string) {
	if err, ok := value.(error); ok {
		return bridge.Rejected, err.Error()
	}
	reply, _ := value.([]byte)
	switch {
	case len(reply) == 0, reply[0] == replyResult, reply[0] == replyLost:
		return bridge.Applied, ""
	case reply[0] == replyRefusal:
		r := fields{rest: reply[1:]}
		return bridge.Refused, string(r.bytes())
	case reply[0] == replyPanicked:
		return bridge.Rejected, "it has panicked on trial: " + string(reply[1:])
	case reply[0] == replyExpired:
		return bridge.Rejected, "its key has expired"
	case reply[0] == replyNeedsExpiry:
		return bridge.Rejected, errNeedsExpiry.Error()
	case reply[0] == replyReused:
		return bridge.Rejected, ErrKeyReused.Error()
	}
	return bridge.Rejected, string(reply[1:])
}

// Runs implements bridge.Machine.
func (m printer) Runs() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.runs
}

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

func (l *Log[T]) content() (*eventLog, reflect.Type) { return &l.events, reflect.TypeFor[T]() }

// replaceLog returns a *printedLog for a *Log, and nil for anything else.
func replaceLog(pointer any) any {
	holder, ok := pointer.(interface {
		content() (*eventLog, reflect.Type)
	})
	// Leave anything but a Log unchanged. That includes a struct that embeds a Log, because its other fields must be
	// printed too.
	if !ok || reflect.TypeOf(pointer).Elem().NumField() > 1 {
		return nil
	}
	l, valueType := holder.content()
	p := &printedLog{Dropped: l.dropped.count, Limit: l.maxBytes(), Undelivered: map[string]uint64{}}
	for _, d := range l.deliveries {
		p.Undelivered[d.name] = l.count() - d.count
	}
	p.Events = func(yield func(any) bool) {
		packed, unfit := pack.Compile(valueType, pack.Rules{})
		for i, e := range l.events {
			value := reflect.New(valueType).Interface()
			if unfit != nil || packed.Decode([]byte(e.value), value) != nil {
				value = map[string][]byte{"undecodable": []byte(e.value)}
			}
			cursor := l.at(l.dropped.count + uint64(i) + 1).cursor()
			if !yield(&printedEvent{cursor, e.index, time.Unix(0, e.time).UTC(), e.key, value}) {
				return
			}
		}
	}
	return p
}

package typed

import (
	"errors"
	"reflect"
)

// The methods in this file let package rafttest inspect a state machine. It reaches them through a type assertion.

// TypedVersion returns [App.Version].
func (m probe) TypedVersion() uint32 { return m.app.highestVersion() }

// TypedRelease returns a value that is the same for all state machines of one [App], and differs for any other.
func (m probe) TypedRelease() any { return m.app }

// TypedState returns a pointer to the application's state.
func (m probe) TypedState() any { return m.state }

// TypedAlarms returns the command that each timer ([Alarm]) proposes when it fires. Simulations run no timers, and
// propose these commands directly.
func (m probe) TypedAlarms() (commands [][]byte) {
	for _, a := range m.app.alarms {
		commands = append(commands, a.Encode(struct{}{}))
	}
	return commands
}

// TypedCommand decodes cmd into its name, its argument and the hash of its idempotency key, if it has one. The name is
// empty if the command is unknown.
func (m probe) TypedCommand(cmd []byte) (name string, arg any, key []byte) {
	c, command := m.lookUp(cmd)
	if command == nil {
		return "", nil, nil
	}
	if c.keyed {
		key = c.key[:]
	}
	return command.name, command.args.decodeAny(c.arg), key
}

// TypedWithoutKey returns cmd with its idempotency key removed, or nil if cmd has no such key.
func (m probe) TypedWithoutKey(cmd []byte) []byte {
	c, err := decodeEnvelope(cmd)
	if err != nil || !c.keyed {
		return nil
	}
	c.keyed = false
	return c.append(nil)
}

// TypedResult decodes a value that Apply has returned for cmd into a result or an error.
func (m probe) TypedResult(cmd []byte, value any) any {
	_, command := m.lookUp(cmd)
	reply, _ := value.([]byte)
	if command == nil || len(reply) == 0 {
		return value
	}
	return command.anyReply(applying, reply)
}

// TypedOnQuery lets package rafttest observe queries: f is called with the name and the encoded argument of each. Call
// it before the member starts.
func (m probe) TypedOnQuery(f func(name string, arg []byte)) { m.onQuery = f }

// TypedQueryArgument decodes arg, the encoded argument of the named query.
func (m probe) TypedQueryArgument(name string, arg []byte) any {
	return m.app.queries[name].args.decodeAny(arg)
}

// TypedAnswer runs a query, and returns its result or its error.
func (m probe) TypedAnswer(name string, arg []byte) any {
	reply, _, err := m.query(m.app.queries[name], arg)
	if err != nil {
		return errors.New(err.Error())
	}
	return m.app.queries[name].anyReply(querying, reply)
}

func (m *method) anyReply(op operation, reply []byte) any {
	if reply[0] == replyResult {
		// The reply may be that of a later release, with fields that this one lacks.
		result := reflect.New(m.results.goType)
		if m.results.decodeResult(reply[1:], result.Interface()) != nil {
			return reply[1:]
		}
		return result.Elem().Interface()
	}
	err := decodeReply(op, m, m.results, reply, nil)
	return errors.New(err.Error())
}

func (m *store) lookUp(cmd []byte) (envelope, *method) {
	c, err := decodeEnvelope(cmd)
	if err != nil {
		return c, nil
	}
	return c, m.app.commands[string(c.name)]
}

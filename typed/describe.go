package typed

import (
	"errors"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// describer implements the methods of bridge.Machine and bridge.Probe that depend only on the application, and not on
// a member's state.
type describer struct{ app *registry }

// TypedVersion implements bridge.Probe.
func (m describer) TypedVersion() uint32 { return m.app.highestVersion() }

// TypedRelease implements bridge.Probe.
func (m describer) TypedRelease() any { return m.app }

// TypedAlarms implements bridge.Probe.
func (m describer) TypedAlarms() (commands [][]byte) {
	for _, a := range m.app.alarms {
		commands = append(commands, a.Encode(struct{}{}))
	}
	return commands
}

// TypedCommand implements bridge.Probe.
func (m describer) TypedCommand(cmd []byte) (name string, arg any, key []byte) {
	c, command := m.lookUp(cmd)
	if command == nil {
		return "", nil, nil
	}
	if c.Keyed {
		key = c.Key[:]
	}
	return command.name, command.args.DecodeAny(c.Arg), key
}

// TypedWithoutKey implements bridge.Probe.
func (m describer) TypedWithoutKey(cmd []byte) []byte {
	c, err := wire.DecodeEnvelope(cmd)
	if err != nil || !c.Keyed {
		return nil
	}
	c.Keyed = false
	return c.Encode()
}

// TypedResult implements bridge.Probe.
func (m describer) TypedResult(cmd []byte, value any) any {
	_, command := m.lookUp(cmd)
	reply, _ := value.([]byte)
	if command == nil || len(reply) == 0 {
		return value
	}
	return command.anyReply(applying, reply)
}

// TypedQueryArgument implements bridge.Probe.
func (m describer) TypedQueryArgument(name string, arg []byte) any {
	return m.app.queries[name].args.DecodeAny(arg)
}

func (m *method) anyReply(op operation, reply []byte) any {
	if reply[0] == wire.ReplyResult {
		// The reply may be that of a later release, with fields that this one lacks.
		result := reflect.New(m.results.GoType)
		if m.results.DecodeResult(reply[1:], result.Interface()) != nil {
			return reply[1:]
		}
		return result.Elem().Interface()
	}
	err := decodeReply(op, m, m.results, reply, nil)
	return errors.New(err.Error())
}

func (m describer) lookUp(cmd []byte) (wire.Envelope, *method) {
	c, err := wire.DecodeEnvelope(cmd)
	if err != nil {
		return c, nil
	}
	return c, m.app.commands[string(c.Name)]
}

// TypedStoredCopy implements bridge.Probe.
func (m describer) TypedStoredCopy(value any) (any, error) { return pack.StoredCopy(value) }

// TypedRefused implements bridge.Probe.
func (m describer) TypedRefused(value any) bool {
	reply, _ := value.([]byte)
	return len(reply) > 0 && reply[0] == wire.ReplyRefusal
}

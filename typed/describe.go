package typed

import "errors"

// These methods are for package rafttest, which finds them by their names.

// TypedVersion returns [App.Version].
func (m *machine[S]) TypedVersion() uint32 { return m.app.Version() }

// TypedState returns the *S.
func (m *machine[S]) TypedState() any { return m.state }

// TypedCommand returns what a command says. The name is empty if it is unknown, and the key nil if
// there is none.
func (m *machine[S]) TypedCommand(cmd []byte) (name string, arg any, key []byte) {
	c, command := m.lookUp(cmd)
	if command == nil {
		return "", nil, nil
	}
	if c.keyed {
		key = c.key[:]
	}
	return command.name, command.anyArg(c.arg), key
}

// TypedWithoutKey returns a command without its key, or nil if it has none.
func (m *machine[S]) TypedWithoutKey(cmd []byte) []byte {
	c, err := decodeEnvelope(cmd)
	if err != nil || !c.keyed {
		return nil
	}
	c.keyed = false
	return c.append(nil)
}

// TypedResult returns the result or the error for what Apply has returned.
func (m *machine[S]) TypedResult(cmd []byte, value any) any {
	_, command := m.lookUp(cmd)
	reply, _ := value.([]byte)
	if command == nil || len(reply) == 0 {
		return value
	}
	if reply[0] == replyResult {
		return command.anyResult(reply[1:])
	}
	_, err := decodeReply(applying, command, coder[struct{}]{}, reply)
	return errors.New(err.Error())
}

func (m *machine[S]) lookUp(cmd []byte) (envelope, *method) {
	c, err := decodeEnvelope(cmd)
	if err != nil {
		return c, nil
	}
	return c, m.app.commands[string(c.name)]
}

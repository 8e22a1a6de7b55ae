package typed

import "fmt"

// These methods are for package rafttest, which finds them by their names.

// TypedVersion returns [App.Version].
func (m *machine[S]) TypedVersion() uint32 { return m.app.Version() }

// DescribeCommand returns a command as text, such as claim("ann"), or "" if it is unknown.
func (m *machine[S]) DescribeCommand(cmd []byte) string {
	c, command := m.lookUp(cmd)
	if command == nil {
		return ""
	}
	text := fmt.Sprintf("%s(%s)", c.name, command.describeArg(c.arg))
	if c.keyed {
		text += fmt.Sprintf(" with key %x", c.key[:3])
	}
	return text
}

// DescribeResult returns the result of a command as text, or "" if it is unknown.
func (m *machine[S]) DescribeResult(cmd []byte, value any) string {
	_, command := m.lookUp(cmd)
	reply, _ := value.([]byte)
	if command == nil || len(reply) == 0 {
		return ""
	}
	if reply[0] == replyResult {
		return command.describeResult(reply[1:])
	}
	_, err := decodeReply(applying, command, coder[struct{}]{}, reply)
	return fmt.Sprintf("error %q", err)
}

func (m *machine[S]) lookUp(cmd []byte) (envelope, *method) {
	c, err := decodeEnvelope(cmd)
	if err != nil {
		return c, nil
	}
	return c, m.app.commands[string(c.name)]
}

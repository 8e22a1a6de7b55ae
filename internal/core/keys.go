package core

import (
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps commands with idempotency keys out of the log until all members can decode them. Without it, such a
// command would stop the members of earlier releases. It changes no decision of the paper.

// admitKey refuses a group's first command with an idempotency key, unless its next readers are known to understand it.
// Later commands need no such proof, so they go on while a member is down. The same holds for the first key with a request.
func (c *Core) admitKey(kind raft.EntryKind, data []byte) error {
	if kind != raft.EntrySession {
		return nil
	}
	// The error can be ignored here, because admitKind rejects a command that can't be decoded.
	s, _ := message.DecodeSession(data)
	if s.Op != message.SessionKeyed || s.KeysInUse {
		return nil
	}
	needed := envelope.Revision6
	if s.Request != 0 {
		needed = envelope.Revision7
	}
	if c.allUnderstand(needed) || (c.role != Leader && c.understands(c.leader, needed)) {
		return nil
	}
	return message.ErrNoKeys
}

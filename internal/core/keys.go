package core

import (
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps commands with idempotency keys out of the log until all members can decode them. Without it, such a
// command would stop the members of earlier releases. It changes no decision of the paper.

// admitKey refuses a group's first command with an idempotency key, unless its next readers are known to understand it.
// Later commands need no such proof, so they go on while a member is down.
func (c *Core) admitKey(kind raft.EntryKind, data []byte) error {
	if kind != raft.EntrySession {
		return nil
	}
	// The error can be ignored here, because admitKind rejects a command that can't be decoded.
	if s, _ := message.DecodeSession(data); s.Op != message.SessionKeyed || s.KeysInUse {
		return nil
	}
	if c.allUnderstand(envelope.Revision6) || (c.role != Leader && c.understands(c.leader, envelope.Revision6)) {
		return nil
	}
	return message.ErrNoKeys
}

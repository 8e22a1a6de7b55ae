package message

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// keyPrefix begins the ID of an idempotency key. No random session ID has that character.
const keyPrefix = "#"

// KeyID returns the ID under which a group remembers an idempotency key.
func KeyID(key string) raft.SessionID {
	sum := sha256.Sum256([]byte(key))
	return raft.SessionID(keyPrefix + base64.RawURLEncoding.EncodeToString(sum[:12])[:SessionIDBytes-len(keyPrefix)])
}

// RequestHash identifies the request behind a command with an idempotency key. It has 56 bits, and is never 0. The key is part of
// the hash, so that a snapshot does not reveal a request that is easy to guess.
func RequestHash(key string, request []byte) uint64 {
	h := sha256.New()
	h.Write([]byte(key))
	h.Write(request)
	return max(binary.LittleEndian.Uint64(h.Sum(nil))>>8, 1)
}

// IsKey reports whether the entry's ID is from [KeyID].
func (s *Session) IsKey() bool { return IsKeyID(s.ID) }

// IsKeyID reports whether id is from [KeyID].
func IsKeyID(id raft.SessionID) bool { return strings.HasPrefix(string(id), keyPrefix) }

// HasCommand reports whether the entry carries a command for the state machine.
func (s *Session) HasCommand() bool { return s.Op == SessionCommand || s.Op == SessionKeyed }

// InSession returns a command with a key as the only command of the session that has the key's ID.
func (s *Session) InSession() *Session {
	return &Session{Op: SessionCommand, ID: s.ID, Number: 1, Command: s.Command}
}

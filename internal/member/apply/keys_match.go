package apply

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file tells a retry from another command with the same idempotency key. Neither is applied, so the decision
// changes only the caller's answer, and never the state.

var (
	errOtherRequest = fmt.Errorf("%w: the two requests differ", raft.ErrKeyReused)
	errOtherBytes   = fmt.Errorf("%w: the bytes of the two commands differ. If they are meant to, give each command its own key or scope. "+
		"If this is a retry, its command has a new time or ID, or an encoding that varies, as with gob or a map: use service.ByRequest or "+
		"node.OnceByRequest", raft.ErrKeyReused)
)

// requestOffset is where the hash of the request begins in the hash of a command. The command's checksum and size precede it.
const requestOffset = 8

// hashesIn returns the hashes with which to look c up in a table, or to add it. A retry gets those of its first attempt.
func hashesIn(table *keytable.Store, c *message.Session) (key, command keytable.Hash) {
	copy(key[:], c.ID)
	binary.LittleEndian.PutUint32(command[:], raft.Checksum(c.Command))
	binary.LittleEndian.PutUint32(command[4:], uint32(len(c.Command)))
	binary.LittleEndian.PutUint64(command[requestOffset:], c.Request)
	if first, known := table.CommandOf(key); known && isRetry(first, command) {
		return key, first
	}
	return key, command
}

// isRetry compares the requests of two commands. If either has no request, as during an upgrade, it compares their bytes.
func isRetry(first, later keytable.Hash) bool {
	if haveRequests(first, later) {
		return requestOf(first) == requestOf(later)
	}
	return bytes.Equal(first[:requestOffset], later[:requestOffset])
}

func haveRequests(first, later keytable.Hash) bool {
	return requestOf(first) != 0 && requestOf(later) != 0
}

func requestOf(command keytable.Hash) uint64 {
	return binary.LittleEndian.Uint64(command[requestOffset:])
}

package wire

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/keytable"
)

// These constants are the values of the first byte of a reply, the encoded outcome of a command or a query. They are
// stored in snapshots, and must not change.
//
// Replies are kept as bytes for two reasons: a retry gets exactly the same result as the first call, and no result
// shares memory with the state.
const (
	// ReplyResult means that the command or query has succeeded. The encoded result follows.
	ReplyResult = 0
	// ReplyRefusal means that the command or query has returned an error. Length-prefixed strings follow: the error's
	// text, then the text of each sentinel that it wraps.
	ReplyRefusal = 1
	// ReplyLost means that the command or query has run, but its result is unavailable, for example because it can't be
	// encoded. The rest of the reply is the reason, as text.
	ReplyLost   = keytable.ReplyLost
	ReplyReused = keytable.ReplyReused
	// ReplyFull means that there is no room for another idempotency key. The details follow as text.
	ReplyFull = keytable.ReplyFull
	// ReplyEarly means that the group has not yet been upgraded to the application version that the command needs; see
	// typed.Since. The rest of the reply is a message.
	ReplyEarly = 5
	// ReplyPanicked means that the command panicked on trial. A text for operators follows, in which release 16 has the
	// panic's value.
	ReplyPanicked = 6

	// ReplyExpired means that the idempotency key has expired. The entry's time follows, in Unix milliseconds.
	ReplyExpired     = keytable.ReplyExpired
	ReplyNeedsExpiry = keytable.ReplyNeedsExpiry
)

// TextReply returns a reply of the given kind that is followed by a text.
func TextReply(kind byte, format string, args ...any) []byte {
	return fmt.Appendf([]byte{kind}, format, args...)
}

// EncodeResult returns the reply to a call that has returned *result.
func EncodeResult(results Coder, result any) []byte {
	reply, err := results.AppendWhole(append(make([]byte, 0, 48), ReplyResult), result)
	if err != nil {
		return TextReply(ReplyLost, "it can't be encoded: %v", err)
	}
	return reply
}

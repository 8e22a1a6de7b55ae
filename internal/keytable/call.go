package keytable

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"
)

// Call is what a [Store] needs to know of a command.
type Call struct {
	// Keyed is true if the command has an idempotency key. The other fields are valid only then.
	Keyed  bool
	Limits Limits
	// Expires is when the key expires, in Unix milliseconds, or 0 if the caller has set no expiry.
	Expires int64
	// ExpiryOmitted is true if the sender has left out the expiry, because the leader had refused it. Stored entries have this mark.
	ExpiryOmitted bool
}

// Limits bounds a [Store]. All members must use the same limits for a command.
type Limits struct {
	// Keep is how long a key is kept, in milliseconds.
	Keep        uint64
	Keys        uint64
	ResultBytes uint64
}

// KeepFor returns how long a key is kept.
func (l Limits) KeepFor() time.Duration { return time.Duration(l.Keep) * time.Millisecond }

// Hash identifies a key or a command.
type Hash [16]byte

// These are the first bytes of the replies that a [Store] gives by itself. They are sent between processes, and must
// not change.
const (
	// ReplyLost means that the command has run, but its reply is unavailable. The reason follows as text.
	ReplyLost = 2
	// ReplyReused means that the key belongs to another command.
	ReplyReused = 3
	// ReplyFull means that there is no room for another key. See [WaitOf].
	ReplyFull = 4
	// ReplyExpired means that the key has expired. See [TimeOf].
	ReplyExpired = 8
	// ReplyNeedsExpiry means that the sender must no longer omit the expiry.
	ReplyNeedsExpiry = 9
)

// beforeWait precedes the retry delay in a reply of the kind ReplyFull. The delay is text, because errors show the whole reply.
const beforeWait = " retry in "

// WaitOf returns the retry delay in a reply of the kind [ReplyFull].
func WaitOf(reply []byte) time.Duration {
	_, text, _ := strings.Cut(string(reply), beforeWait)
	wait, _ := time.ParseDuration(text)
	return wait
}

// TimeOf returns the time of the entry that has got a reply of the kind [ReplyExpired].
func TimeOf(reply []byte) time.Time {
	millis, _ := binary.Uvarint(reply[1:])
	return time.UnixMilli(int64(millis)).UTC()
}

func textReply(kind byte, format string, args ...any) []byte {
	return fmt.Appendf([]byte{kind}, format, args...)
}

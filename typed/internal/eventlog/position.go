package eventlog

import (
	"strconv"
	"strings"
)

// Position is a parsed typed.Cursor.
type Position struct {
	// count is the number of events that were appended before this position, including dropped events.
	count uint64
	// stamp is a hash of the time and the log index of the event just before this position. It tells apart events with
	// the same sequence number. Numbers are reused after a backup is restored, or when a group is recreated under the
	// same name.
	stamp uint64
}

// String returns the text of p's cursor.
func (p Position) String() string {
	text := strconv.AppendUint(make([]byte, 0, 40), p.count, 10)
	return string(strconv.AppendUint(append(text, '-'), p.stamp, 16))
}

// ParsePosition is the inverse of [Position.String].
func ParsePosition(cursor string) (p Position, ok bool) {
	count, stamp, _ := strings.Cut(cursor, "-")
	var err [2]error
	p.count, err[0] = strconv.ParseUint(count, 10, 64)
	p.stamp, err[1] = strconv.ParseUint(stamp, 16, 64)
	return p, err == [2]error{}
}

// SameCommand reports whether one command has appended both the event before p and the event before q.
func (p Position) SameCommand(q Position) bool { return p.stamp == q.stamp }

package raft

import (
	"math"
	"time"
)

// firstTime and lastTime bound the times that can be encoded.
var (
	firstTime = time.Unix(0, 1)
	lastTime  = time.Unix(0, math.MaxInt64) // in the year 2262
)

// EncodeTime returns t in nanoseconds since 1970, the form in which times are stored and sent. It
// returns 0 for the zero Time, and for times before 1970 or after 2262.
func EncodeTime(t time.Time) uint64 {
	if t.Before(firstTime) || t.After(lastTime) {
		return 0
	}
	return uint64(t.UnixNano())
}

// DecodeTime returns the time that [EncodeTime] has encoded, in UTC. It returns false for numbers
// that EncodeTime never returns.
func DecodeTime(n uint64) (time.Time, bool) {
	if n == 0 || n > math.MaxInt64 {
		return time.Time{}, n == 0
	}
	return time.Unix(0, int64(n)).UTC(), true
}

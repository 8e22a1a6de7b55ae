package client

import (
	"math/bits"
	"net/http"
)

// This file tells a member's own failures from those that every member would answer, such as a 404 for a missing
// record. Reads are spread evenly, so equal members fail about equally often.

const (
	// statusWindow is how many of its latest answers are compared with another member's. Each takes one bit of a uint64.
	statusWindow = 64
	// successMemory is the number of answers after which a success is forgotten. It is long, so that a member which
	// rarely finds a record still differs from one that never does.
	successMemory = 256
)

func isSuccess(status int) bool {
	return status < http.StatusMultipleChoices || status == http.StatusNotModified
}

// isFault reports whether a status blames the member, and so is never the right answer to a request.
func isFault(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
}

// statuses summarizes the statuses of one member's latest answers to reads. members.mu guards it.
type statuses struct {
	// failures has a bit for each answer that was no success, and faults for each fault. Bit 0 is the latest answer, and
	// count bits are valid.
	failures, faults uint64
	count            int
	latest           int
	// successLeft is the number of further answers for which the latest success is remembered.
	successLeft int
}

func (s *statuses) add(status int) {
	s.failures, s.faults = s.failures<<1, s.faults<<1
	s.count, s.latest = min(s.count+1, statusWindow), status
	if isSuccess(status) {
		s.successLeft = successMemory
		return
	}
	s.failures |= 1
	s.successLeft = max(s.successLeft-1, 0)
	if isFault(status) {
		s.faults |= 1
	}
}

// failsMoreThan reports whether the member has lately failed clearly more often than another member.
func (s *statuses) failsMoreThan(other *statuses) bool {
	common := ^uint64(0) >> (statusWindow - min(s.count, other.count))
	exceeds := func(a, b uint64) bool { return bits.OnesCount64(a&common) > 2*bits.OnesCount64(b&common)+2 }
	// The last comparison matters if most requests rightly fail.
	return exceeds(s.faults, other.faults) || exceeds(s.failures, other.failures) || exceeds(^other.failures, ^s.failures)
}

// canOutpace reports whether the member's latest answer, if it was quick, shows that another member is slow. A failure
// may skip the work that a success takes. So it shows that only if neither member succeeds, and both fail in the same way.
func (s *statuses) canOutpace(other *statuses) bool {
	return isSuccess(s.latest) || (s.latest == other.latest && s.successLeft == 0 && other.successLeft == 0)
}

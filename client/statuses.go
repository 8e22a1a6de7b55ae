package client

import (
	"math/bits"
	"net/http"
	"time"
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
	// failures has a bit for each answer that was no success, refusals for each of those but a 404, and faults for each
	// fault. So frequent failures of one kind hide no graver ones. Bit 0 is the latest answer, and count bits are valid.
	failures, refusals, faults uint64
	count                      int
	latest                     int
	// successLeft is the number of further answers for which the latest success is remembered, and successTook is its time.
	successLeft int
	successTook time.Duration
}

func (s *statuses) add(status int, took time.Duration) {
	s.failures, s.refusals, s.faults = s.failures<<1, s.refusals<<1, s.faults<<1
	s.count, s.latest = min(s.count+1, statusWindow), status
	if isSuccess(status) {
		s.successLeft, s.successTook = successMemory, took
		return
	}
	s.failures |= 1
	s.successLeft = max(s.successLeft-1, 0)
	if status != http.StatusNotFound {
		s.refusals |= 1
	}
	if isFault(status) {
		s.faults |= 1
	}
}

// failsMoreThan reports whether the member has lately failed clearly more often than another member.
func (s *statuses) failsMoreThan(other *statuses) bool {
	common := ^uint64(0) >> (statusWindow - min(s.count, other.count))
	count := func(answers uint64) int { return bits.OnesCount64(answers & common) }
	exceeds := func(a, b uint64) bool { return count(a) > 2*count(b)+2 }
	if exceeds(s.faults, other.faults) || exceeds(s.refusals, other.refusals) || exceeds(s.failures, other.failures) {
		return true
	}
	// The successes matter if most requests rightly fail. They are few then, so a member that has some must lack more of them than
	// chance explains, which is three standard deviations.
	own, theirs := count(^s.failures), count(^other.failures)
	return exceeds(^other.failures, ^s.failures) && (s.successLeft == 0 || (theirs-own)*(theirs-own) > 9*(theirs+own))
}

// timeBeside returns the time with which the member's latest answer counts against another member, or never. A failure may skip
// the work that a success takes, so it counts as no quicker than the member's latest success. Without such a success, it counts
// only if the other member has none either, and fails in the same way.
func (s *statuses) timeBeside(other *statuses, took time.Duration) time.Duration {
	switch {
	case s.successLeft > 0:
		return max(took, s.successTook)
	case s.latest == other.latest && other.successLeft == 0:
		return took
	}
	return never
}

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
	// failedInRow counts the answers since the latest success, up to successMemory.
	failedInRow int
}

func (s *statuses) add(status int, took time.Duration) {
	s.failures, s.refusals, s.faults = s.failures<<1, s.refusals<<1, s.faults<<1
	s.count, s.latest = min(s.count+1, statusWindow), status
	if isSuccess(status) {
		s.successLeft, s.successTook, s.failedInRow = successMemory, took, 0
		return
	}
	s.failures |= 1
	s.successLeft, s.failedInRow = max(s.successLeft-1, 0), min(s.failedInRow+1, successMemory)
	if status != http.StatusNotFound {
		s.refusals |= 1
	}
	if isFault(status) {
		s.faults |= 1
	}
}

// failsMoreThan compares the member's latest failures with those of another member. A difference is likely if it is large, and
// clear if chance can't explain it either.
func (s *statuses) failsMoreThan(other *statuses) (likely, clearly bool) {
	compared := min(s.count, other.count)
	common := ^uint64(0) >> (statusWindow - compared)
	count := func(answers uint64) int { return bits.OnesCount64(answers & common) }
	exceeds := func(a, b uint64) bool { return count(a) > 2*count(b)+2 }
	if exceeds(s.faults, other.faults) || exceeds(s.refusals, other.refusals) || exceeds(s.failures, other.failures) {
		return true, true
	}
	if !exceeds(^other.failures, ^s.failures) {
		return false, false
	}
	// The successes matter if most requests rightly fail. They are few then, so the member must lack more of them than chance
	// explains, which is three standard deviations.
	own, theirs := count(^s.failures), count(^other.failures)
	if s.successLeft == 0 {
		// The window may be too short to show that, so estimate the other member's successes during all of this one's failures.
		theirs = theirs * s.failedInRow / compared
	}
	clearly = (theirs-own)*(theirs-own) > 9*(theirs+own)
	return clearly || s.successLeft == 0, clearly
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

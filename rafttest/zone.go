package rafttest

import (
	"os"
	"testing"
	"time"
)

// farZone is an unusual time zone (UTC-9:30) that exposes code which depends on the local zone. Its hour and minute
// differ from those of most zones. When virtual time begins, at midnight UTC, its date differs too.
var farZone = time.FixedZone("far", -(9*60+30)*60)

// canSetTimeZone reports whether the test may change the global time.Local. A parallel test may not. Nor may a test
// under the race detector, because the write would race with every goroutine that reads the clock.
func canSetTimeZone(t testing.TB) (yes bool) {
	defer func() { _ = recover() }() // Setenv panics in a parallel test
	t.Setenv(seedVariable, os.Getenv(seedVariable))
	return !raceDetector
}

// dependsOnZone checks that the log gives the same results in another time zone. It temporarily changes time.Local,
// which affects the whole process.
func (c *checker) dependsOnZone(first *replayRun) string {
	if !c.canSetZone {
		return ""
	}
	local := time.Local
	defer func() { time.Local = local }()
	time.Local = farZone
	far := c.replay(1)
	if far.state != first.state && fieldDifference(first.machine, far.machine) == "" {
		// The snapshots differ, but all fields are equal. Presumably the same timestamps were just encoded with another
		// zone offset, so treat the states as equal.
		far.state = first.state
	}
	if d := c.differ(first, far, 0); d != "" {
		return "the same log gives different results in another time zone: " + d + "\nThe state must " +
			"not depend on the zone of the machine: call UTC or In after time.Unix, and don't use " +
			"time.Local. The entry's Time is in UTC"
	}
	return ""
}

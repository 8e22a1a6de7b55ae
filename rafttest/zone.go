package rafttest

import (
	"os"
	"testing"
	"time"
)

// farZone is an unusual time zone (UTC-9:30) that exposes code which depends on the local zone. Its hour and minute
// differ from those of most zones. When virtual time begins, at midnight UTC, its date differs too.
var farZone = time.FixedZone("far", -(9*60+30)*60)

// canSetTimeZone reports whether a test may change time.Local. That requires that the test is not parallel, and that
// the race detector is off, which would report any goroutine that reads the clock.
func canSetTimeZone(t testing.TB) (yes bool) {
	defer func() { _ = recover() }() // Setenv panics in a parallel test
	t.Setenv(seedVariable, os.Getenv(seedVariable))
	return !raceDetector
}

// dependsOnZone replays the log as on a machine in another zone. That changes time.Local, which
// belongs to the whole process.
func (c *checker) dependsOnZone(first *replayRun) string {
	if !c.canSetZone {
		return ""
	}
	local := time.Local
	defer func() { time.Local = local }()
	time.Local = farZone
	far := c.replay(1)
	if far.state != first.state && fieldDifference(first.machine, far.machine) == "" {
		// No field differs, so the snapshots may only write the same instants with other zone offsets. Treat them as
		// equal.
		far.state = first.state
	}
	if d := c.differ(first, far, 0); d != "" {
		return "the same log gives different results in another time zone: " + d + "\nThe state must " +
			"not depend on the zone of the machine: call UTC or In after time.Unix, and don't use " +
			"time.Local. The entry's Time is in UTC"
	}
	return ""
}

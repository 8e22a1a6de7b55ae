package rafttest

import (
	"fmt"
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

// inFarZone calls f with another time.Local, which affects the whole process.
func inFarZone(f func()) {
	local := time.Local
	defer func() { time.Local = local }()
	time.Local = farZone
	f()
}

// dependsOnZone checks that the log gives the same results in another time zone.
func (c *checker) dependsOnZone(first *replayRun) (mistake string) {
	if c.canSetZone {
		inFarZone(func() { mistake = c.blameZone(first, c.replay(1)) })
	}
	return mistake
}

// partsDependOnZone checks each part of the log between two snapshots in another time zone, beginning with a restore.
// That finds an effect of the zone that later commands overwrite, and a Restore that puts times into the local zone.
func (c *checker) partsDependOnZone(*replayRun) (mistake string) {
	if !c.canSetZone {
		return ""
	}
	from := 0
	for _, to := range append(c.snapshotPoints(), len(c.log)) {
		part := c.withLog(c.log[:to])
		part.numApplied, part.restores = min(to, c.numApplied), c.restores
		replay := func() *replayRun {
			if from == 0 {
				return part.replay(1)
			}
			t := part.begin()
			// losesState has restored the same snapshot, so an error here shows as a difference.
			_ = part.resume(t, from, c.saved[from])
			return t
		}
		near := replay()
		inFarZone(func() { mistake = part.blameZone(near, replay()) })
		part.close()
		if mistake != "" && from > 0 {
			return fmt.Sprintf("restored from the snapshot at %s and applied up to %s, %s", c.event(from-1), c.event(to-1), mistake)
		}
		if mistake != "" {
			return fmt.Sprintf("applied up to %s, %s", c.event(to-1), mistake)
		}
		from = to
	}
	return ""
}

// blameZone returns a failure message if a replay in the local zone differs from one in [farZone], or else "".
func (c *checker) blameZone(near, far *replayRun) string {
	if far.state != near.state && fieldDifference(near.machine, far.machine) == "" {
		// The snapshots differ, but all fields are equal. Presumably the same timestamps were just encoded with another
		// zone offset, so treat the states as equal.
		far.state = near.state
	}
	if d := c.differ(near, far, 0); d != "" {
		return "the same log gives different results in another time zone: " + d + "\nThe state must " +
			"not depend on the zone of the machine: call UTC or In after time.Unix, and don't use " +
			"time.Local. The entry's Time is in UTC"
	}
	return ""
}

package core

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
)

const ms = time.Millisecond

// watching returns a detector with the default times that has heard leader a at time 0.
func watching() *detector {
	o := Options{ElectionTimeout: time.Second, HeartbeatInterval: 100 * ms, SuspicionTimeout: 300 * ms}
	times := newTimes(&o)
	d := newDetector(&o, &times)
	d.watch("a")
	d.heartbeat(0)
	return &d
}

// heartbeat is a heartbeat. It returns how long the leader may be silent after it.
func (d *detector) heartbeat(now time.Duration) time.Duration {
	d.hear(now, 1500*ms)
	d.expect(message.Pace{Interval: 100 * ms})
	return d.deadline() - now
}

func TestSilentLeaderIsSuspectedAndThenLost(t *testing.T) {
	d := watching()
	require.False(t, d.tick(299*ms))
	require.True(t, d.tick(300*ms))
	require.Equal(t, suspected, d.state)
	require.False(t, d.tick(1499*ms))
	require.True(t, d.tick(1500*ms))
	require.Equal(t, lost, d.state)
}

func TestDetectorGoesByTheLeadersPace(t *testing.T) {
	for name, k := range map[string]struct{ interval, roundTrip, want time.Duration }{
		"another region":      {100 * ms, 150 * ms, 750 * ms},
		"rare heartbeats":     {250 * ms, 0, 750 * ms},
		"frequent heartbeats": {10 * ms, 0, 300 * ms},
		"an older release":    {0, 0, 1500 * ms},
		"negative":            {100 * ms, -time.Hour, 300 * ms},
		"huge":                {math.MaxInt64, math.MaxInt64, 1500 * ms},
	} {
		d := watching()
		d.expect(message.Pace{Interval: k.interval, RoundTrip: k.roundTrip})
		require.Equal(t, k.want, d.deadline(), name)
	}
}

func TestSuspicionOfSilenceCanBeTurnedOff(t *testing.T) {
	d := watching()
	d.least = d.election
	require.Equal(t, 1500*ms, d.heartbeat(100*ms))
}

func TestLateHeartbeatAddsPatienceThatDecays(t *testing.T) {
	d, now := watching(), 200*ms
	for _, want := range []time.Duration{700 * ms, 500 * ms, 400 * ms, 350 * ms} {
		for end := now + time.Minute; now < end; now += 100 * ms {
			require.Equal(t, want, d.heartbeat(now))
		}
	}
}

func TestDeposedLeaderThatSpeaksSoonWasAFalseAlarm(t *testing.T) {
	for back, want := range map[time.Duration]time.Duration{
		500 * ms: 1300 * ms, time.Minute: 300 * ms,
	} {
		d := watching()
		d.tick(300 * ms)
		d.hearAny(320*ms, "b")
		d.watch("b")
		d.hearAny(back, "a")
		require.Equal(t, want, d.heartbeat(back))
	}
}

func TestPausedFollowerListensOnceMore(t *testing.T) {
	d := watching()
	require.False(t, d.tick(600*ms))
	require.Equal(t, trusted, d.state)
	require.True(t, d.tick(900*ms))
}

func TestResetExplainsOneSilence(t *testing.T) {
	d := watching()
	d.expectReconnect()
	require.Equal(t, 1500*ms, d.deadline())
	require.Equal(t, 300*ms, d.heartbeat(900*ms))
	d.expectReconnect()
	d.disconnect()
	require.Equal(t, suspected, d.state)
}

func TestAnswerOfAFormerLeaderDoesNotPutOffTheElection(t *testing.T) {
	d := watching()
	for now := 300 * ms; d.tick(now) && d.state == suspected; now += 300 * ms {
		d.trust(now)
		require.Less(t, now, 1500*ms)
	}
	require.Equal(t, lost, d.state)
}

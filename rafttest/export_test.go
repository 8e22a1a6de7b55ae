package rafttest

import (
	"testing"

	"github.com/jraft-go/jraft/fsm"
)

// What the tests need to know.
var (
	SimulatedWithLog = simulate
	RaceDetector     = raceDetector
)

// Simulated returns the failure that Simulate would report.
func Simulated(t *testing.T, seeds int, machine func() fsm.StateMachine, opts ...Option) string {
	return simulate(t, t.Log, seeds, machine, opts...)
}

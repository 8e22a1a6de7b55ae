package typed

import (
	"errors"
	"math"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// With the [Atomic] option, each command gets a trial before it is appended. This file exposes panics in those trials
// to package rafttest.

// TypedOnPanic makes the member call f for each command that panics on trial, with the panic's value as quoted text.
// Call it before the member starts.
func (m probe) TypedOnPanic(f func(cmd []byte, value string, stack []byte)) { m.onPanic = f }

// TypedTrial runs the command in e and rolls it back, so that package rafttest can imitate a leader's trial. It returns
// the value and stack of a panic, or a nil stack if there was none.
func (m probe) TypedTrial(e raft.Entry) (value string, stack []byte) {
	if !m.app.atomic {
		return "", nil
	}
	// A state machine without a member has no disk that could fail.
	_ = trials(m).Try(bridge.TrialOptions{}, func(t bridge.Trial) {
		_, err := t.Try(e, math.MaxInt, false)
		if p, panicked := errors.AsType[*trialPanic](err); panicked {
			value, stack = p.value, p.stack
		}
	})
	return value, stack
}

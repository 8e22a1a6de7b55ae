package rafttest

import (
	"fmt"
	"math/rand/v2"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
)

// typedMachine has the methods that a state machine of package typed provides for tests, for example to decode its
// commands and results.
type typedMachine = bridge.Probe

// typedWithin unwraps m until it finds a state machine of package typed. It returns nil if there is none.
func typedWithin(m fsm.StateMachine) fsm.StateMachine {
	switch outer := m.(type) {
	case typedMachine:
		return m
	case interface{ Unwrap() fsm.StateMachine }:
		return typedWithin(outer.Unwrap())
	}
	return nil
}

// withoutKeys returns a copy of each command that has an idempotency key, with the key removed. The copies can be
// submitted again as load, whereas the originals would be ignored as duplicates.
func withoutKeys(m fsm.StateMachine, commands [][]byte) (all [][]byte) {
	if t, ok := m.(typedMachine); ok {
		for _, cmd := range commands {
			if plain := t.TypedWithoutKey(cmd); plain != nil {
				all = append(all, plain)
			}
		}
	}
	return all
}

// withAlarms wraps a command generator so that about every fourth command fires one of the application's timers, if it
// is due. Simulated members don't fire timers by themselves.
func withAlarms(m fsm.StateMachine, command func(*rand.Rand) []byte) func(*rand.Rand) []byte {
	t, ok := m.(typedMachine)
	if !ok || len(t.TypedAlarms()) == 0 {
		return command
	}
	alarms := t.TypedAlarms()
	return func(r *rand.Rand) []byte {
		if r.IntN(4) == 0 {
			return alarms[r.IntN(len(alarms))]
		}
		return command(r)
	}
}

// versionOf returns the application version of a typed state machine, and 0 for any other state machine.
func versionOf(m fsm.StateMachine) uint32 {
	if t, ok := m.(typedMachine); ok {
		return t.TypedVersion()
	}
	return 0
}

// fieldsOf returns the value to inspect when states are compared field by field. That is the application's state if m
// comes from package typed, and otherwise m itself.
func fieldsOf(m fsm.StateMachine) any {
	if t, ok := m.(typedMachine); ok {
		return t.TypedState()
	}
	return m
}

// commandText returns a command as it is shown in messages.
func commandText(m fsm.StateMachine, cmd []byte) string {
	t, ok := m.(typedMachine)
	if !ok {
		return short(cmd)
	}
	name, arg, key := t.TypedCommand(cmd)
	if name == "" {
		return short(cmd)
	}
	if arg := text(arg); arg != "" {
		name += " " + brief(arg)
	}
	if key != nil {
		name += fmt.Sprintf(" with key #%x", key[:3])
	}
	return name
}

// resultText formats the result of a command as a string, for comparisons and failure messages.
func resultText(m fsm.StateMachine, cmd []byte, result any) string {
	if t, ok := m.(typedMachine); ok {
		result = t.TypedResult(cmd, result)
	}
	return text(result)
}

package typed

import (
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/statetype"
)

// Call is for unit tests. It calls the method of a command on a state of your own, without a group:
//
//	var r Registry
//	device, err := typed.Call(app, &r, (*Registry).Register, raft.Entry{}, Device{Serial: "A7"})
//
// Unlike a plain call of the method, it fails with [ErrDuplicate] if the method leaves a duplicate in a [Unique] index.
// Unless the application has [NoRollback], it also rolls the state back after an error or a panic. Never use it inside a command.
func Call[S, A, R any](app *App[S], state *S, command func(*S, raft.Entry, A) (R, error), e raft.Entry, arg A) (R, error) {
	app.registry.state.MakeMaps(state)
	// Duplicates that the test has stored by itself are not the command's.
	_ = app.registry.state.SettleIndexes(state)
	if !app.registry.atomic {
		return command(state, e, arg)
	}
	var savepoint statetype.Savepoint
	end := savepoint.RollBack
	defer func() { end() }()
	savepoint.Begin(app.registry.state, state)
	result, err := command(state, e, arg)
	if duplicate := app.registry.state.SettleIndexes(state); duplicate != nil && err == nil {
		err = &refusal{op: applying, text: duplicateError(duplicate).Error(), sentinels: []error{ErrDuplicate}}
	}
	if err != nil {
		var zero R
		return zero, err
	}
	end = savepoint.Commit
	return result, nil
}

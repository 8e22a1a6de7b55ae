package typed

import (
	"context"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Target is the group to which a call goes. Pass the [*node.Node] of any member whose state machine is from
// [App.NewMachine], or a group of package cluster. Commands, but not queries, also accept a wrapper that forwards Apply
// to either of these.
type Target interface {
	Apply(ctx context.Context, cmd []byte, opts ...node.ApplyOption) (node.Result, error)
}

// CommandOf is a command with the argument A and the result R. Its methods may be called
// concurrently.
type CommandOf[A, R any] struct {
	_      [0]*A
	_      [0]*R
	method *method
}

// Command registers a method that changes the state. The log identifies the command by its name, so the name must never
// change. Use struct{} for an argument or a result that it does not need.
//
// Every member calls f, one command at a time, and again when it replays its log. So f must depend
// only on the state, the entry and the argument: use the entry's Time, which is in UTC, instead of
// the clock, and don't depend on the order of a map. The entry's Index is a unique id; its Data is
// nil. The state may keep the argument, and the result may be a part of the state.
//
// To refuse the command, f returns an error, and the caller gets that with a zero result. The changes of a refused command
// are rolled back, and a command that would panic fails before it enters the log, unless the application has [NoRollback].
//
// Command panics if A or R would not survive encoding, or if the name is taken.
func Command[S, A, R any](
	app *App[S], name string, f func(*S, raft.Entry, A) (R, error), opts ...Option,
) *CommandOf[A, R] {
	return &CommandOf[A, R]{method: newMethod(app, forCommand, name, f, opts)}
}

// Do replicates the command, and returns its result once it is applied. It may be called on any member, and waits for a
// leader until ctx ends.
//
// An error that the command's own function returns matches [ErrRefused]. For any other error, [raft.OutcomeOf] says
// whether the command may have been applied. With a [Key] it is always safe to call Do again, and Do itself retries
// when the leader changes. Without a key, Do never sends a command a second time. In a route of package service, the
// command has the key of the request, if there is one.
//
// OutcomeOf describes only this call of Do. Even if it returns [raft.NotAppended], an earlier call with the same key
// may have been applied.
func (c *CommandOf[A, R]) Do(ctx context.Context, to Target, arg A, opts ...DoOption) (R, error) {
	// Keep the argument and the result in one struct, so that they need only one heap allocation.
	call := struct {
		arg    A
		result R
	}{arg: arg}
	if err := c.method.doCommand(ctx, to, &call.arg, merged(opts), &call.result); err != nil {
		return *new(R), err
	}
	return call.result, nil
}

// Encode returns the command as bytes, for use with rafttest.WithCommands, node.Node.Submit, or node.Node.Apply. It
// panics if arg can't be encoded, for example because it is cyclic, or if it is given an option other than [Key] or
// [ExpiringKey].
func (c *CommandOf[A, R]) Encode(arg A, opts ...DoOption) []byte {
	return c.method.mustEncode(&arg, merged(opts))
}

// Decode returns the argument in cmd, the data of a log entry, and reports whether the entry is a call of this command.
// Use it in a rafttest.Model, or with node.Node.FollowLog. The log also contains commands that returned an error, and
// each retry of a command with a [Key].
//
// Decode returns false for a command that failed on trial, because such an entry only records
// the failure.
func (c *CommandOf[A, R]) Decode(cmd []byte) (arg A, ok bool) {
	if !c.method.decodeCommand(cmd, &arg) {
		return *new(A), false
	}
	return arg, true
}

// Result decodes the reply to a command that was built with [CommandOf.Encode] and submitted directly. Pass it
// node.Result.Value. It returns the same result or error as [CommandOf.Do] would.
func (c *CommandOf[A, R]) Result(value any) (R, error) {
	var result R
	if err := c.method.decodeValue(value, &result); err != nil {
		return *new(R), err
	}
	return result, nil
}

package typed

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Fallback lets a [Command] replace an old one without downtime. Until the group has reached the version of the
// new command's [Since], [CommandOf.Do] sends the old command instead:
//
//	enqueue2 = typed.Command(app, "enqueue2", (*Queue).Enqueue2, typed.Since(2),
//		typed.Fallback(enqueue,
//			func(j NewJob) (string, bool) { return j.Payload, j.Priority == 0 },
//			func(j Job) Job { return j }))
//
// The first function returns the old command's argument for the same request, and false if the old command can't
// serve that request. Such a call still fails with raft.ErrVersion. The second function converts the old result.
//
// The option includes [Replaces]: a retry with a [Key] gets the result of its first attempt, whichever of the two
// commands that was.
func Fallback[A, R, OldA, OldR any](
	old *CommandOf[OldA, OldR], argument func(A) (OldA, bool), result func(OldR) R,
) Option {
	return Option{"Fallback", []usage{forCommand}, func(o *options) error {
		if old == nil || argument == nil || result == nil || o.fallback != nil {
			return errors.New("it needs one command and two functions, and may be given once")
		}
		args, err := newCoder[A](old.method.app.codec, false)
		if err != nil {
			return err
		}
		results, err := newCoder[R](old.method.app.codec, false)
		if err != nil {
			return err
		}
		o.replaces = append(o.replaces, predecessor{
			method: old.method, from: reflect.TypeFor[A](), convert: recode(args, old.args, argument),
			convertResult: recode(old.results, results, func(r OldR) (R, bool) { return result(r), true }),
		})
		var send sendOld[A, R] = func(ctx context.Context, to Target, arg A, o DoOption, refusal error) (R, error) {
			oldArg, ok := argument(arg)
			if !ok {
				return *new(R), refusal
			}
			oldResult, err := old.doOrFallBack(ctx, to, oldArg, o)
			if err != nil {
				return *new(R), err
			}
			return result(oldResult), nil
		}
		o.fallback = &fallback{reflect.TypeFor[A](), reflect.TypeFor[R](), send}
		return nil
	}}
}

// sendOld sends the old command for a call of the new one. It returns the refusal of the new command if the old one
// can't serve the call.
type sendOld[A, R any] func(ctx context.Context, to Target, arg A, o DoOption, refusal error) (R, error)

// fallback is what [Fallback] was given.
type fallback struct {
	argType, resultType reflect.Type
	// send is a [sendOld] for those two types. An [Option] has no type parameters, so it can't name them.
	send any
}

// setFallback gives a command its fallback, which may be nil.
func (m *method) setFallback(f *fallback) error {
	if f != nil && (f.argType != m.argType || f.resultType != m.resultType) {
		return fmt.Errorf("the functions of Fallback take a %v and return a %v, but the command takes a %v and returns a %v",
			f.argType, f.resultType, m.argType, m.resultType)
	}
	if f != nil && m.since == 0 {
		return errors.New("a command with a Fallback needs the option Since")
	}
	m.fallback = f
	return nil
}

// doOrFallBack sends the command, or its fallback if the group can't take the command yet.
func (c *CommandOf[A, R]) doOrFallBack(ctx context.Context, to Target, arg A, o DoOption) (R, error) {
	result, err := c.do(ctx, to, arg, o)
	if c.method.fallback == nil || !isTooEarly(err) {
		return result, err
	}
	// A later release may be refused for another reason, such as a new field of the argument, which the fallback would
	// drop. An empty command with the same version tells the two apart, and is not appended while the version is too low.
	if _, probe := to.Apply(ctx, nil, node.NeedsVersion(c.method.since)); probe == nil {
		return c.do(ctx, to, arg, o) // the version may have risen just now
	} else if !isTooEarly(probe) {
		return result, err
	}
	return c.method.fallback.send.(sendOld[A, R])(ctx, to, arg, o, err)
}

// isTooEarly reports whether a command was refused because some member is not upgraded yet.
func isTooEarly(err error) bool {
	return errors.Is(err, raft.ErrVersion) && !errors.Is(err, ErrRefused) && raft.OutcomeOf(err) == raft.NotAppended
}

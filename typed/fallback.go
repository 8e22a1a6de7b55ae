package typed

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Fallback lets a [Command] replace an old one without downtime. Until the group has reached the version of the
// new command's [Since], [CommandOf.Do] sends the old command instead:
//
//	enqueue2 = typed.Command(app, "enqueue2", (*Queue).Enqueue2, typed.Since(2),
//		typed.Fallback(enqueue,
//			func(j NewJob) (string, bool) { return j.Payload, j.Priority == 0 },
//			func(j Job) Job { return j }))
//
// The first function converts the new command's argument into the old command's. It returns false if the old command
// can't serve the request, and the call then fails with raft.ErrVersion. The second function converts the old command's
// result into the new command's.
//
// Fallback implies [Replaces]: a retry with a [Key] gets the result of its first attempt, even if that attempt was sent
// as the old command.
func Fallback[A, R, OldA, OldR any](
	old *CommandOf[OldA, OldR], argument func(A) (OldA, bool), result func(OldR) R,
) Option {
	return Option{"Fallback", []usage{forCommand}, func(o *options) error {
		if old == nil || argument == nil || result == nil || o.fallback != nil {
			return errors.New("it needs one command and two functions, and may be given once")
		}
		args, err := wire.NewCoder(reflect.TypeFor[A](), old.method.app.codec)
		if err != nil {
			return err
		}
		results, err := wire.NewCoder(reflect.TypeFor[R](), old.method.app.codec)
		if err != nil {
			return err
		}
		o.replaces = append(o.replaces, predecessor{
			method: old.method, from: args.GoType, convert: recode(args, old.method.args, argument),
			convertResult: recode(old.method.results, results, func(r OldR) (R, bool) { return result(r), true }),
		})
		send := func(ctx context.Context, to Target, arg any, o DoOption, converted any) (sent bool, err error) {
			oldArg, ok := argument(*arg.(*A))
			if !ok {
				return false, nil
			}
			var oldResult OldR
			if err = old.method.doOrFallBack(ctx, to, &oldArg, o, &oldResult); err == nil {
				*converted.(*R) = result(oldResult)
			}
			return true, err
		}
		o.fallback = &fallback{args.GoType, results.GoType, send}
		return nil
	}}
}

// fallback holds the arguments of [Fallback] in non-generic form.
type fallback struct {
	argType, resultType reflect.Type
	// send converts the new command's argument, and sends the old command instead. sent is false if the old command
	// can't express the request.
	send func(ctx context.Context, to Target, arg any, o DoOption, result any) (sent bool, err error)
}

func (m *method) setFallback(f *fallback) error {
	if f != nil && (f.argType != m.args.GoType || f.resultType != m.results.GoType) {
		return fmt.Errorf("the functions of Fallback take a %v and return a %v, but the command takes a %v and returns a %v",
			f.argType, f.resultType, m.args.GoType, m.results.GoType)
	}
	if f != nil && m.since == 0 {
		return errors.New("a command with a Fallback needs the option Since")
	}
	m.fallback = f
	return nil
}

// doOrFallBack sends the command. If the group's application version is still too low for it, doOrFallBack sends the
// older command from the [Fallback] option instead.
func (m *method) doOrFallBack(ctx context.Context, to Target, arg any, o DoOption, result any) error {
	err := m.do(ctx, to, arg, o, result)
	if m.fallback == nil || !isTooEarly(err) {
		return err
	}
	// Send a no-op to test whether the group's version is too low for the command. ErrVersion can also mean that a
	// member does not know a new field of the argument. Falling back to the old command would then be wrong, because it
	// would drop that field.
	if _, probe := to.Apply(ctx, nil, node.NeedsVersion(m.since)); probe == nil {
		// The command was rejected with ErrVersion, but the group's application version is high enough now. The version
		// may have risen in the meantime, so try the command once more.
		return m.do(ctx, to, arg, o, result)
	} else if !isTooEarly(probe) {
		return err
	}
	if sent, oldErr := m.fallback.send(ctx, to, arg, o, result); sent {
		return oldErr
	}
	return err
}

// CanFallBack implements bridge.Machine. An empty command is the no-op with which doOrFallBack tests the group's version.
func (m describer) CanFallBack(cmd []byte) bool {
	c, err := wire.DecodeEnvelope(cmd)
	if err != nil {
		return len(cmd) == 0
	}
	command := m.app.commands[string(c.Name)]
	return command != nil && slices.ContainsFunc(command.replaces, func(p predecessor) bool {
		if p.convertResult == nil { // only the option Fallback sets convertResult
			return false
		}
		_, isServed := p.convert(c.Arg)
		return isServed
	})
}

// isTooEarly reports whether a command was rejected because some member runs too old a program.
func isTooEarly(err error) bool {
	return errors.Is(err, raft.ErrVersion) && !errors.Is(err, ErrRefused) && raft.OutcomeOf(err) == raft.NotAppended
}

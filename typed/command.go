package typed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Target is the group to which a call goes. Pass the [*node.Node] of any member whose state machine
// is from [App.NewMachine], or a group of package cluster. Commands also work through anything that
// passes Apply on to one.
type Target interface {
	Apply(ctx context.Context, cmd []byte, opts ...node.ApplyOption) (node.Result, error)
}

// CommandOf is a command with the argument A and the result R. Its methods may be called
// concurrently.
type CommandOf[A, R any] struct {
	method  *method
	args    coder[A]
	results coder[R]
}

// Command registers a method that changes the state. The log knows it by the name, so that must
// never change. Use struct{} for an argument or a result that it does not need.
//
// Every member calls f, one command at a time, and again when it replays its log. So f must depend
// only on the state, the entry and the argument: use the entry's Time, which is in UTC, instead of
// the clock, and don't depend on the order of a map. The entry's Index is a unique id; its Data is
// nil. The state may keep the argument, and the result may be a part of the state.
//
// To refuse the command, f returns an error, and the caller gets that with a zero result. With the option [Atomic], the
// changes of a refused command are rolled back, and a command that would panic fails before it enters the log. Without
// the option nothing is rolled back, and a panic stops every member at that entry until it runs a corrected program.
//
// Command panics if A or R would not survive encoding, or if the name is taken.
func Command[S, A, R any](
	app *App[S], name string, f func(*S, raft.Entry, A) (R, error), opts ...Option,
) *CommandOf[A, R] {
	m, args, results := newMethod(app, forCommand, name, f, opts)
	return &CommandOf[A, R]{m, args, results}
}

// Do replicates the command, and returns its result once it is applied. It may be called on any
// member, and waits for a leader until ctx ends.
//
// An error of the method is [ErrRefused]. For any other error, [raft.OutcomeOf] says whether the
// command may have been applied. With a [Key] it is always safe to call Do again, and Do itself
// retries when the leader changes. Without one, it never sends a command a second time.
//
// The outcome is that of this call. After [raft.NotAppended], an earlier call with the same key may
// still have been applied.
func (c *CommandOf[A, R]) Do(ctx context.Context, to Target, arg A, opts ...DoOption) (R, error) {
	o := merged(opts)
	result, err := c.doOrFallBack(ctx, to, arg, o)
	if o.key != "" {
		err = failureWithKey(err)
	}
	return result, err
}

func (c *CommandOf[A, R]) do(ctx context.Context, to Target, arg A, o DoOption) (R, error) {
	var zero R
	cmd, err := c.encode(&arg, o.key)
	if n, ok := to.(*node.Node); err == nil && (ok || to == nil) {
		_, err = c.method.machineOf(n)
	} else if r := routerOf(to); err == nil && r != nil {
		// The leader's process may run a release that can't decode the flag. If it can, its trial sets the flag again.
		cmd[flagsOffset] &^= flagAtomic
		err = c.method.checkRouter(r)
	}
	if err != nil {
		return zero, applying.fail(c.method, raft.NotAppended, "%w", err)
	}
	if o.key != "" {
		return c.doOnce(ctx, to, cmd, o)
	}
	if bridge.IsRetry(ctx) {
		return zero, applying.fail(c.method, raft.Unknown, "%w", bridge.ErrKeyIgnored)
	}
	return c.attempt(ctx, to, cmd, o)
}

func (c *CommandOf[A, R]) attempt(
	ctx context.Context, to Target, cmd []byte, o DoOption,
) (R, error) {
	if o.expires != 0 {
		return c.attemptExpiring(ctx, to, cmd, o)
	}
	return c.send(ctx, to, cmd, o)
}

// send proposes the encoded command once.
func (c *CommandOf[A, R]) send(ctx context.Context, to Target, cmd []byte, o DoOption) (R, error) {
	var gate []node.ApplyOption
	if c.method.since > 0 {
		gate = append(gate, node.NeedsVersion(c.method.since))
	}
	if o.term != 0 {
		gate = append(gate, node.ExpectTerm(o.term))
	}
	r, err := to.Apply(ctx, cmd, gate...)
	if err != nil {
		return *new(R), err
	}
	if o.index != nil {
		*o.index = r.Index
	}
	return c.Result(r.Value)
}

// doOnce repeats a command that has a key until the group has answered it.
func (c *CommandOf[A, R]) doOnce(
	ctx context.Context, to Target, cmd []byte, o DoOption,
) (R, error) {
	begun, unanswered := time.Now(), unanswered
	if routerOf(to) != nil {
		unanswered = unansweredByGroup
	}
	result, err := c.attempt(ctx, to, cmd, o)
	if !unanswered(err) {
		return result, err
	}
	// A retry that came after the key has expired would be applied again.
	ctx, cancel := context.WithDeadline(ctx, begun.Add(c.method.app.limits.keepFor()/2))
	defer cancel()
	earlier := raft.OutcomeOf(err)
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		select {
		case <-time.After(pause):
			result, err = c.attempt(ctx, to, cmd, o)
		case <-ctx.Done():
			return result, withOutcome(err, earlier, ctx.Err())
		}
		if err == nil || errors.Is(err, ErrRefused) || errors.Is(err, ErrKeyReused) {
			return result, err
		}
		if last := raft.OutcomeOf(err); last != raft.NotAppended && earlier != raft.Committed {
			earlier = last
		}
		// A member that is busy may soon have room. A full table of keys is an answer.
		if !unanswered(err) && (!errors.Is(err, raft.ErrBusy) || errors.As(err, new(finalError))) {
			return result, withOutcome(err, earlier, nil)
		}
	}
}

// unanswered reports whether the command may have been applied, and another attempt on the same
// member can tell.
func unanswered(err error) bool {
	if err == nil || errors.Is(err, ErrRefused) || errors.As(err, new(finalError)) {
		return false
	}
	for _, end := range []error{raft.ErrStopped, raft.ErrFailed, raft.ErrRemoved} {
		if errors.Is(err, end) {
			return false
		}
	}
	return !raft.IsTimeout(err) &&
		(raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, raft.ErrLeadershipLost))
}

// withOutcome returns the error of the last attempt with the outcome of all, and why they ended.
func withOutcome(err error, earlier raft.Outcome, ended error) error {
	all := raft.Error{Op: applying.name, Err: err}
	if last := (*raft.Error)(nil); errors.As(err, &last) {
		all = *last
	}
	if earlier != raft.NotAppended {
		all.Outcome = earlier
	}
	if ended != nil {
		all.Err = fmt.Errorf("%w: %w", all.Err, ended)
	}
	return &all
}

// machineOf returns the state machine of a member, if that is one of the method's application.
func (m *method) machineOf(n *node.Node) (local, error) {
	if n == nil {
		return nil, fmt.Errorf("%w: the member is nil", raft.ErrStopped)
	}
	if l := localOf(n.StateMachine()); l != nil && l.registry() == m.app {
		return l, nil
	}
	if n.StateMachine() == nil {
		return nil, fmt.Errorf("%w: this member is a witness, which has no state; call a full member",
			raft.ErrNotLeader)
	}
	return nil, fmt.Errorf("the member's state machine, a %T, is not from NewMachine of this App",
		n.StateMachine())
}

func (c *CommandOf[A, R]) encode(arg *A, key string) (cmd []byte, err error) {
	app := c.method.app
	e := envelope{ownCodec: app.codec != nil, atomic: app.atomic, since: uint64(c.method.since),
		name: []byte(c.method.name), limits: app.limits}
	if key != "" {
		e.keyed, e.key = true, hashOf([]byte(key))
	}
	head := e.append(make([]byte, 0, 256))
	if cmd, err = c.args.appendWhole(head, arg); err == nil {
		// In the log, an argument that can't be decoded would stop every member.
		err = c.args.check(cmd[len(head):])
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", bridge.ErrArgument, err)
	}
	return cmd, nil
}

// Encode returns the command as bytes: for rafttest.WithCommands, for node.Node.Submit, or for
// node.Node.Apply with options. It panics where Do would fail to encode the argument, for instance
// because that contains itself, and for any option but [Key].
func (c *CommandOf[A, R]) Encode(arg A, opts ...DoOption) []byte {
	o := merged(opts)
	cmd, err := c.encode(&arg, o.key)
	if o.term != 0 || o.index != nil {
		err = errors.New("ExpectTerm and IndexTo are options of Do; Encode takes only Key")
	}
	if err != nil {
		panic(fmt.Sprintf("typed: %q: %v", c.method.name, err))
	}
	return cmd
}

// Decode returns the argument, if the data of an entry is this command. It is for a rafttest.Model,
// and for node.Node.FollowLog. The log also has the commands that were refused, and each retry of a
// command with a [Key]. Decode returns false for an [Atomic] command that was refused on trial, because that entry only
// records the refusal.
func (c *CommandOf[A, R]) Decode(cmd []byte) (arg A, ok bool) {
	e, err := decodeEnvelope(cmd)
	if err != nil || string(e.name) != c.method.name || e.refusal != nil || c.args.decode(e.arg, &arg) != nil {
		return *new(A), false
	}
	return arg, true
}

// Result returns what Do would, given the Value of the node.Result of a command from Encode.
func (c *CommandOf[A, R]) Result(value any) (R, error) {
	if value == errEnded {
		return *new(R), applying.fail(c.method, raft.NotAppended, "%w", errEnded)
	}
	reply, _ := value.([]byte)
	return decodeReply(applying, c.method, c.results, reply)
}

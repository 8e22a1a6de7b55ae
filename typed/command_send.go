package typed

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// This file has the non-generic implementation of [CommandOf]. Parameters named arg and result are pointers to the
// command's argument and result types. After an error, the result may be partly decoded.

// doCommand is the non-generic implementation of [CommandOf.Do].
func (m *method) doCommand(ctx context.Context, to Target, arg any, o DoOption, result any) error {
	request := routecalls.RequestOf(ctx)
	request.BeginCommand()
	defer request.EndCommand()
	var err error
	group := m.keyTarget(request, to, o)
	if group != nil {
		err = request.SendWithKey(ctx, group, func(key routecalls.Key) error {
			return m.doOrFallBack(ctx, to, arg, o.withRequestKey(key), result)
		})
	} else {
		err = m.doOrFallBack(ctx, to, arg, o, result)
	}
	request.NoteCommand(err)
	err = request.NoteOutcome(err)
	if o.key != "" || group != nil {
		return request.Link(callerr.Unchecked(err, callerr.ErrKeyUnchecked))
	}
	return err
}

// do builds the command's envelope, and sends it. The envelope stays decoded until [method.send] proposes it.
func (m *method) do(ctx context.Context, to Target, arg any, o DoOption, result any) error {
	buffer := argumentBuffers.Get().(*argumentBuffer)
	defer argumentBuffers.Put(buffer)
	c, err := m.envelope(buffer[:0], arg, o.key)
	if err == nil && c.Keyed && m.hasRandom {
		err = m.addRequestHash(&c)
	}
	addCaller(&c, o.caller)
	if n, ok := to.(*node.Node); err == nil && (ok || to == nil) {
		_, err = m.machineOf(n)
	} else if r := routerOf(to); err == nil && r != nil {
		// Forward the command without the atomic flag, which a leader would refuse if its program has no
		// atomic commands. Any other leader sets the flag again itself.
		c.Atomic = false
		err = m.checkRouter(r)
	}
	if err != nil {
		return applying.fail(m, raft.NotAppended, "%w", err)
	}
	if c.Keyed {
		return m.doOnce(ctx, to, c, o, result)
	}
	return m.send(ctx, to, c, o, result)
}

// argumentBuffer holds an encoded argument during a call, unless the argument is larger. No log entry refers to it.
type argumentBuffer [1024]byte

var argumentBuffers = sync.Pool{New: func() any { return new(argumentBuffer) }}

// errNeedsExpiry is the answer to a command whose sender has left out its key's expiry, once the group has applied any command
// with an expiry. Otherwise a retry without the expiry could run a second time, after its key was forgotten.
var errNeedsExpiry = fmt.Errorf("%w: the group was upgraded while the command was on its way", raft.ErrVersion)

// send encodes the command, and proposes it.
func (m *method) send(ctx context.Context, to Target, c wire.Envelope, o DoOption, result any) error {
	// Members compare the expiry with the log entry's timestamp, not with their clocks. So they all agree, also in a replay, and
	// a command never runs after its key was forgotten.
	c.Expires = o.expires
	var gate []node.ApplyOption
	if m.since > 0 {
		gate = append(gate, node.NeedsVersion(m.since))
	}
	if o.term != 0 {
		gate = append(gate, node.ExpectTerm(o.term))
	}
	r, err := to.Apply(ctx, c.Encode(), gate...)
	if err != nil {
		return err
	}
	if o.index != nil {
		*o.index = r.Index
	}
	return m.decodeValue(r.Value, result)
}

// doOnce sends a command that has an idempotency key, and retries while its outcome is unknown. The key ensures that
// the command is applied only once.
func (m *method) doOnce(ctx context.Context, to Target, c wire.Envelope, o DoOption, result any) error {
	begun, unanswered := time.Now(), unanswered
	if routerOf(to) != nil {
		unanswered = unansweredByGroup
	}
	err := m.send(ctx, to, c, o, result)
	resend := err != nil && mayWaitForRoom(ctx, err)
	if !resend && !unanswered(err) {
		return err
	}
	// Stop retrying well before the idempotency key expires, or the command could be applied twice.
	ctx, cancel := context.WithDeadline(ctx, begun.Add(m.app.limits.KeepFor()/2))
	defer cancel()
	if resend {
		if err = m.send(ctx, to, c, o, result); !unanswered(err) {
			return err
		}
	}
	earlier := raft.OutcomeOf(err)
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		select {
		case <-time.After(pause):
			err = m.send(ctx, to, c, o, result)
		case <-ctx.Done():
			return withOutcome(err, earlier, ctx.Err())
		}
		if err == nil || errors.Is(err, ErrRefused) || errors.Is(err, ErrKeyReused) {
			return err
		}
		if earlier != raft.NotAppended && errors.Is(err, raft.ErrKeyExpired) {
			all := withOutcome(err, earlier, nil)
			all.Err = callerr.AfterLostAnswer(all.Err)
			return all
		}
		if last := raft.OutcomeOf(err); last != raft.NotAppended && earlier != raft.Committed {
			earlier = last
		}
		// Retry only after an unknown outcome or a temporary ErrBusy. A finalError, such as a full table of idempotency
		// keys, is never retried.
		if !unanswered(err) && (!errors.Is(err, raft.ErrBusy) || errors.As(err, new(finalError))) {
			return withOutcome(err, earlier, nil)
		}
	}
}

// mayWaitForRoom reports whether a command with a key may have been refused only because ctx has no deadline. The member does not
// see the key, and so lets only a call with a deadline wait for room.
func mayWaitForRoom(ctx context.Context, err error) bool {
	_, hasDeadline := ctx.Deadline()
	return !hasDeadline && errors.Is(err, raft.ErrBusy) && raft.OutcomeOf(err) == raft.NotAppended && !errors.As(err, new(finalError))
}

// unanswered reports whether err leaves a command's result unknown in a way that a retry on the same member can
// resolve.
func unanswered(err error) bool {
	if err == nil || errors.Is(err, ErrRefused) || errors.As(err, new(finalError)) {
		return false
	}
	for _, end := range []error{raft.ErrStopped, raft.ErrFailed, raft.ErrRemoved, raft.ErrDiverged} {
		if errors.Is(err, end) {
			return false
		}
	}
	return !raft.IsTimeout(err) &&
		(raft.OutcomeOf(err) != raft.NotAppended || errors.Is(err, raft.ErrLeadershipLost))
}

// withOutcome builds the error for a command whose retries have all failed. It combines the last error, err, with the
// context's error, if any. If an earlier attempt may have been applied, it reports that attempt's [raft.Outcome], so
// that the caller does not assume that nothing happened.
func withOutcome(err error, earlier raft.Outcome, ended error) *raft.Error {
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

// machineOf returns the state machine of n. It fails if n does not run the [App] with which m was registered.
func (m *method) machineOf(n *node.Node) (*machine, error) {
	if n == nil {
		return nil, fmt.Errorf("%w: the member is nil", raft.ErrStopped)
	}
	if l := localOf(n.StateMachine()); l != nil && l.app == m.app {
		return l, nil
	}
	if n.StateMachine() == nil {
		return nil, fmt.Errorf("%w: this member is a witness, which has no state; call a full member",
			raft.ErrNotLeader)
	}
	return nil, fmt.Errorf("the member's state machine, a %T, is not from NewMachine of this App",
		n.StateMachine())
}

// envelope returns a call of the command. It appends the encoded argument to buffer, which must be empty.
func (m *method) envelope(buffer []byte, arg any, key string) (c wire.Envelope, err error) {
	app := m.app
	c = wire.Envelope{OwnCodec: app.codec != nil, Atomic: app.atomic, Since: uint64(m.since), Name: m.nameBytes, Limits: app.limits}
	if key != "" {
		c.Keyed, c.Key = true, wire.HashOf([]byte(key))
	}
	if c.Arg, err = m.args.AppendWhole(buffer, arg); err == nil {
		// Check that the argument can be decoded again. Once in the log, an undecodable argument would stop every
		// member.
		err = m.args.Check(c.Arg)
	}
	if err != nil {
		return c, fmt.Errorf("%w: %w", callerr.ErrArgument, err)
	}
	return c, nil
}

// mustEncode is the non-generic implementation of [CommandOf.Encode].
func (m *method) mustEncode(arg any, o DoOption) []byte {
	c, err := m.envelope(make([]byte, 0, 256), arg, o.key)
	if o.term != 0 || o.index != nil {
		err = errors.New("ExpectTerm and IndexTo are options of Do; Encode takes only Key")
	}
	if err != nil {
		panic(fmt.Sprintf("typed: %q: %v", m.name, err))
	}
	c.Expires = o.expires
	return c.Encode()
}

// decodeCommand is the non-generic implementation of [CommandOf.Decode].
func (m *method) decodeCommand(cmd []byte, arg any) (ok bool) {
	e, err := wire.DecodeEnvelope(cmd)
	return err == nil && string(e.Name) == m.name && e.Refusal == nil && m.args.Decode(e.Arg, arg) == nil
}

// isEnded reports whether a command's result says that the group was deleted. A retry may get a stored copy of that error.
func isEnded(value any) bool {
	err, _ := value.(error)
	return errors.Is(err, store.ErrEnded)
}

// decodeValue is the non-generic implementation of [CommandOf.Result].
func (m *method) decodeValue(value, result any) error {
	if isEnded(value) {
		return applying.fail(m, raft.NotAppended, "%w", store.ErrEnded)
	}
	reply, _ := value.([]byte)
	return decodeReply(applying, m, m.results, reply, result)
}

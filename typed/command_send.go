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

// This file has the non-generic implementation of [CommandOf]. Parameters named arg and result are pointers to the
// command's argument and result types. After an error, the result may be partly decoded.

// doCommand is the non-generic implementation of [CommandOf.Do].
func (m *method) doCommand(ctx context.Context, to Target, arg any, o DoOption, result any) error {
	err := m.doOrFallBack(ctx, to, arg, o, result)
	if o.key != "" {
		return failureWithKey(err)
	}
	return err
}

func (m *method) do(ctx context.Context, to Target, arg any, o DoOption, result any) error {
	cmd, err := m.encode(arg, o.key)
	if err == nil && o.key != "" && m.hasRandom {
		cmd, err = m.withRequestHash(cmd)
	}
	if n, ok := to.(*node.Node); err == nil && (ok || to == nil) {
		_, err = m.machineOf(n)
	} else if r := routerOf(to); err == nil && r != nil {
		// Forward the command without the flag for the [Atomic] option, which a leader on an older release can't
		// decode. A newer leader sets the flag again itself.
		cmd[flagsOffset] &^= flagAtomic
		err = m.checkRouter(r)
	}
	if err != nil {
		return applying.fail(m, raft.NotAppended, "%w", err)
	}
	if o.key != "" {
		return m.doOnce(ctx, to, cmd, o, result)
	}
	if bridge.IsRetry(ctx) {
		return applying.fail(m, raft.Unknown, "%w", bridge.ErrKeyIgnored)
	}
	return m.attempt(ctx, to, cmd, o, result)
}

func (m *method) attempt(ctx context.Context, to Target, cmd []byte, o DoOption, result any) error {
	if o.expires != 0 {
		return m.attemptExpiring(ctx, to, cmd, o, result)
	}
	return m.send(ctx, to, cmd, o, result)
}

// send proposes the encoded command once.
func (m *method) send(ctx context.Context, to Target, cmd []byte, o DoOption, result any) error {
	var gate []node.ApplyOption
	if m.since > 0 {
		gate = append(gate, node.NeedsVersion(m.since))
	}
	if o.term != 0 {
		gate = append(gate, node.ExpectTerm(o.term))
	}
	r, err := to.Apply(ctx, cmd, gate...)
	if err != nil {
		if plain := withoutRequestHash(cmd, err); plain != nil {
			r, err = to.Apply(ctx, plain, gate...)
		}
	}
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
func (m *method) doOnce(ctx context.Context, to Target, cmd []byte, o DoOption, result any) error {
	begun, unanswered := time.Now(), unanswered
	if routerOf(to) != nil {
		unanswered = unansweredByGroup
	}
	err := m.attempt(ctx, to, cmd, o, result)
	if !unanswered(err) {
		return err
	}
	// Stop retrying well before the idempotency key expires, or the command could be applied twice.
	ctx, cancel := context.WithDeadline(ctx, begun.Add(m.app.limits.keepFor()/2))
	defer cancel()
	earlier := raft.OutcomeOf(err)
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		select {
		case <-time.After(pause):
			err = m.attempt(ctx, to, cmd, o, result)
		case <-ctx.Done():
			return withOutcome(err, earlier, ctx.Err())
		}
		if err == nil || errors.Is(err, ErrRefused) || errors.Is(err, ErrKeyReused) {
			return err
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

// unanswered reports whether err leaves a command's result unknown in a way that a retry on the same member can
// resolve.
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

// withOutcome builds the error for a command whose retries have all failed. It combines the last error, err, with the
// context's error, if any. If an earlier attempt may have been applied, it reports that attempt's [raft.Outcome], so
// that the caller does not assume that nothing happened.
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

// machineOf returns the state machine of n. It fails if n does not run the [App] with which m was registered.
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

func (m *method) encode(arg any, key string) (cmd []byte, err error) {
	app := m.app
	e := envelope{ownCodec: app.codec != nil, atomic: app.atomic, since: uint64(m.since),
		name: []byte(m.name), limits: app.limits}
	if key != "" {
		e.keyed, e.key = true, hashOf([]byte(key))
	}
	head := e.append(make([]byte, 0, 256))
	if cmd, err = m.args.appendWhole(head, arg); err == nil {
		// Check that the argument can be decoded again. Once in the log, an undecodable argument would stop every
		// member.
		err = m.args.check(cmd[len(head):])
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", bridge.ErrArgument, err)
	}
	return cmd, nil
}

// mustEncode is the non-generic implementation of [CommandOf.Encode].
func (m *method) mustEncode(arg any, o DoOption) []byte {
	cmd, err := m.encode(arg, o.key)
	if o.term != 0 || o.index != nil {
		err = errors.New("ExpectTerm and IndexTo are options of Do; Encode takes only Key")
	}
	if err != nil {
		panic(fmt.Sprintf("typed: %q: %v", m.name, err))
	}
	return cmd
}

// decodeCommand is the non-generic implementation of [CommandOf.Decode].
func (m *method) decodeCommand(cmd []byte, arg any) (ok bool) {
	e, err := decodeEnvelope(cmd)
	return err == nil && string(e.name) == m.name && e.refusal == nil && m.args.decode(e.arg, arg) == nil
}

// decodeValue is the non-generic implementation of [CommandOf.Result].
func (m *method) decodeValue(value, result any) error {
	if value == errEnded {
		return applying.fail(m, raft.NotAppended, "%w", errEnded)
	}
	reply, _ := value.([]byte)
	return decodeReply(applying, m, m.results, reply, result)
}

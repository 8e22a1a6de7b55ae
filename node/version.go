package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// NeedsVersion marks a command that only state machines of version v or later understand, see
// [Options].Version. Until the group has that version, the command is refused with
// [raft.ErrVersion] and is not appended. The error names the members that lag.
//
// [Node.Submit] goes by what this member knows, which may be too little just after its start.
// [Node.Apply] asks the leader before it gives up, and waits for a new group to get its version.
func NeedsVersion(v uint32) ApplyOption { return func(a *applyOptions) { a.version = v } }

// ApplyVersion is [Session.Apply] for a command that needs a version, see [NeedsVersion].
func (s *Session) ApplyVersion(ctx context.Context, cmd []byte, v uint32) (Result, error) {
	return s.apply(ctx, cmd, v)
}

// applyGated is applyRepeatedly for a command that may need a version. A refusal is only final if
// this member was up to date.
func (n *Node) applyGated(
	ctx context.Context, cmd []byte, o applyOptions, tries member.Attempts,
) (Result, error) {
	result, err := n.applyRepeatedly(ctx, cmd, o, tries)
	if o.version == 0 || !errors.Is(err, raft.ErrVersion) {
		return result, err
	}
	if _, readErr := n.Read(ctx); readErr != nil {
		return result, err
	}
	n.awaitFirstVersion(ctx, o.version)
	return n.applyRepeatedly(ctx, cmd, o, tries)
}

// awaitFirstVersion gives a new group the few heartbeats that its members need to describe
// themselves. Members without a version never do, so the time is granted once.
func (n *Node) awaitFirstVersion(ctx context.Context, needs uint32) {
	n.firstVersionBy.CompareAndSwap(0, int64(n.now()+2*n.electionTimeout()))
	ctx, cancel := context.WithTimeout(ctx, time.Duration(n.firstVersionBy.Load())-n.now())
	defer cancel()
	for needs <= n.opts.Version && ctx.Err() == nil {
		if conf := n.Status().Configuration; conf.Version != 0 {
			_ = n.WaitApplied(ctx, conf.Index) // the next attempt reports what is in the way
			return
		}
		select {
		case <-time.After(n.heartbeatInterval()):
		case <-ctx.Done():
		}
	}
}

// validateNotes checks the options whose effects are noted in the configuration.
func (o *Options) validateNotes() (errs []error) {
	if err := (raft.Description{ID: "any", Labels: o.Labels}).Validate(); err != nil {
		errs = append(errs, fmt.Errorf("raft: Options.Labels: %w", err))
	}
	if o.VerifyInterval != 0 && (o.VerifyInterval < 0 || !o.digests()) {
		errs = append(errs, fmt.Errorf("raft: Options.VerifyInterval is %v, need 0, or a positive "+
			"time and a StateMachine that implements fsm.Digester", o.VerifyInterval))
	}
	if len(o.Labels) > 0 || o.Version != 0 || o.VerifyInterval != 0 {
		errs = append(errs, o.unknownToForeign("Options.Labels, Version or VerifyInterval"))
	}
	return errs
}

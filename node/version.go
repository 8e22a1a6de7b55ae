package node

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// NeedsVersion marks a command that only state machines of version v or later understand, see [Options].Version. Until
// the whole group has been upgraded to v, the command fails with [raft.ErrVersion] and is not appended. The error names
// the members that need the upgrade.
//
// [Node.Submit] checks only this member's copy of the group's version, which may be outdated just after a restart.
// [Node.Apply] asks the leader before it fails, and in a new group waits until the group's version has been recorded.
func NeedsVersion(v uint32) ApplyOption { return func(a *applyOptions) { a.Version = v } }

// ApplyVersion is [Session.Apply] for a command that needs state machine version v or later; see [NeedsVersion].
func (s *Session) ApplyVersion(ctx context.Context, cmd []byte, v uint32) (Result, error) {
	return s.apply(ctx, cmd, v)
}

// validateMetadata checks the options that are recorded in the configuration as member metadata.
func (o *Options) validateMetadata() (errs []error) {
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

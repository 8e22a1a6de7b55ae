package node

import (
	"context"
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// NeedsVersion marks a command that only state machines of version v or later understand, see
// [Options].Version. Until the group has that version, the command is refused with
// [raft.ErrVersion] and is not appended. The error names the members that lag.
//
// [Node.Submit] uses the group version that this member knows, which may be outdated just after its start. [Node.Apply]
// asks the leader before it gives up, and waits for a new group to get its version.
func NeedsVersion(v uint32) ApplyOption { return func(a *applyOptions) { a.Version = v } }

// ApplyVersion is [Session.Apply] for a command that needs a version, see [NeedsVersion].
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

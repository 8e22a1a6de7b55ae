package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Operator is what an operator has told this member alone, without going through the leader.
type Operator struct {
	Resets []Reset
	Tune   *Tuning      // in force when Feed returns; nil: it stays
	Hints  *[]raft.Peer // see [core.Core.SetHints]; nil: they stay
}

// Tuning is the options that can change while a member runs.
type Tuning struct {
	Timeouts  core.Timeouts
	Retention core.Retention
}

// Reset replaces the members of the group, see [core.Core.ResetPeers].
type Reset struct {
	Voters []raft.Peer
	// Done is called once: with [raft.Committed] when the new configuration is on this member's disk.
	// It must not block, and may only ask the member questions if there is no error.
	Done func(o raft.Outcome, err error)

	until raft.Index // of the new configuration
}

// feedOperator follows the other inputs, so that a snapshot that was finished before a new tuning
// compacts the log by the policy of its time.
func (m *Member[C]) feedOperator(now time.Duration, in *Operator) {
	for ; len(in.Resets) > 0; in.Resets = in.Resets[1:] {
		r := in.Resets[0]
		if err := m.core.ResetPeers(now, r.Voters); err != nil {
			r.Done(raft.NotAppended, err)
			continue
		}
		r.until = m.core.Status().Last.Index
		m.resets = append(m.resets, r)
	}
	if t := in.Tune; t != nil {
		m.core.SetTimeouts(now, t.Timeouts)
		m.core.SetRetention(now, t.Retention)
		m.admin.unit = adminUnit(t.Timeouts.Election)
		m.Readable.Start(m.core.ClockTolerance())
	}
	if in.Hints != nil {
		m.core.SetHints(now, *in.Hints)
	}
	*in = Operator{}
}

// finishResets answers the resets whose configuration is durable.
func (m *Member[C]) finishResets() {
	for len(m.resets) > 0 && m.resets[0].until <= m.core.Status().Durable {
		r := m.resets[0]
		m.resets = m.resets[1:]
		r.Done(raft.Committed, nil)
	}
}

package member

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Operator holds the requests that an operator makes to this member directly, without going through the leader.
type Operator struct {
	Resets []Reset
	// Compare lists the new voters of a forced recovery that is being checked. See [core.Core.CompareLogs].
	Compare []raft.Peer
	// Tune, if not nil, sets new timeouts and log retention limits. They take effect before [Member.Feed] returns.
	Tune *Tuning
	// Hints, if not nil, replaces the list of addresses that members have reported for themselves. See
	// [core.Core.SetHints].
	Hints *[]raft.Peer
}

// Tuning holds the options that can change while a member runs.
type Tuning struct {
	Timeouts  core.Timeouts
	Retention core.Retention
}

// Reset is a forced recovery: it replaces the group's voters without a quorum. See [core.Core.ResetPeers].
type Reset struct {
	Voters []raft.Peer
	// Done is called once with the outcome, and must not block. Success ([raft.Committed]) means that the new
	// configuration is on this member's disk. If err is not nil, Done must not call any method of the member.
	Done func(o raft.Outcome, err error)

	until raft.Index // the index of the new configuration entry
}

// feedOperator passes the operator's requests to the Raft core. Report finished snapshots to the core first, so that
// new log retention limits apply only to later snapshots.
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
	if in.Compare != nil {
		m.core.CompareLogs(now, in.Compare)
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

// finishResets completes the forced recoveries whose configuration is durable.
func (m *Member[C]) finishResets() {
	for len(m.resets) > 0 && m.resets[0].until <= m.core.Status().Durable {
		r := m.resets[0]
		m.resets = m.resets[1:]
		r.Done(raft.Committed, nil)
	}
}

// NeededBySkip reports whether conf is a joint configuration that puts a member into every quorum, as a skip may. A
// graceful stop of that member waits for the configuration to end.
func NeededBySkip(conf *raft.Configuration, id raft.PeerID) bool {
	return len(conf.Voters) > 2 && len(conf.Outgoing) <= 2 &&
		slices.ContainsFunc(conf.Outgoing, func(p raft.Peer) bool { return p.ID == id })
}

package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Member is one member of one group: the Raft core, and all callers that wait for it. When there is input, and at
// [Member.Deadline], the host runs one iteration of the member's event loop, called a turn:
//
//	m.Awaits.All()
//	err := m.Feed(now, wall, &inputs, levels)
//	m.Tick(now)
//	for m.Dispatch(now, &output) {
//	}
//
// A Member retains neither inputs nor output, so one goroutine can run many members with a single output buffer.
type Member[C Proposer] struct {
	// Readable, Applied and Awaits may be used from any goroutine. All other fields belong to the goroutine that runs
	// the turns.
	Readable Readable
	Applied  Applied
	Awaits   Awaits

	id    raft.PeerID
	host  Host
	hooks Hooks

	core     *core.Core
	commands Commands[C]
	reads    readGroups
	admin    AdminServer
	// resets are the forced recoveries whose new configuration is not durable yet.
	resets    []Reset
	installed Installed
	tenure    tenure

	// shortcuts is copied from the core's latest output in this turn. Any input to the core clears it.
	shortcuts core.Shortcuts
	// levels and applied are the values that were last passed to the core.
	levels  Levels
	applied raft.Index
	// applying collects the next batch of work for the applier.
	applying apply.Work

	// minApplyBytes and maxApplyBytes are the two size limits for an apply batch, between which TrimCache switches.
	minApplyBytes, maxApplyBytes int

	sharedLog bool
	// shedding is set while feedShed waits for a snapshot before it compacts the log.
	shedding bool
}

// Options configure a new [Member].
type Options struct {
	// Core configures the Raft core. New overwrites its Kept and Damaged fields from State.
	Core  core.Options
	Log   logmanager.Stored
	State Recovered
	// Applier must already have been restored to State by [Recover].
	Applier *apply.Applier
	Host    Host
	Hooks   Hooks

	// SharedLog is set if other groups write to the same log. See room.go.
	SharedLog bool
	// MinApplyBytes replaces Core.MaxApplyBytes while memory is short. See [Member.TrimCache].
	MinApplyBytes int
}

// New creates a member. The member does not call the host before its first turn.
func New[C Proposer](now time.Duration, o Options) (*Member[C], error) {
	o.Core.Kept, o.Core.Damaged = o.State.Kept, o.State.Damaged
	c, err := core.New(o.Core, now, o.Log, o.State.Snapshot)
	if err != nil {
		return nil, err
	}
	m := &Member[C]{
		id: o.Core.ID, host: o.Host, hooks: o.Hooks, sharedLog: o.SharedLog,
		core: c, admin: *NewAdminServer(o.Core.ElectionTimeout),
		levels: Levels{Room: UnlimitedRoom}, applied: o.Applier.Applied(),
		minApplyBytes: o.MinApplyBytes, maxApplyBytes: o.Core.MaxApplyBytes,
	}
	m.commands.StartAt(m.applied)
	m.Readable.Start(c.ClockTolerance())
	m.Applied.start(m.applied)
	o.Applier.Progress = m.Applied.Advance
	return m, nil
}

// Deadline returns when the member needs its next turn, even if no input arrives.
func (m *Member[C]) Deadline() time.Duration {
	next := m.core.NextDeadline()
	if at, ok := m.admin.Deadline(); ok {
		return min(next, at)
	}
	return next
}

// Tick handles the core's timeouts, and reports whether one was due. Call it after Feed, so that a delayed turn does
// not time out a peer whose messages are already queued.
func (m *Member[C]) Tick(now time.Duration) bool {
	due := now >= m.core.NextDeadline()
	if due {
		m.core.Tick(now)
		m.shortcuts = core.Shortcuts{}
	}
	return due
}

// End fails every caller that still waits for the member, including the committed and late waiters that the stopped
// applier has handed back. End may follow a panic in a turn, so it does not use the core. See also [Member.Refuse].
func (m *Member[C]) End(cause error, committed []apply.Waiter, late []apply.Late) {
	if r := m.applying.Restore; r != nil {
		r.Done()
	}
	for _, w := range append(committed, m.applying.Waiters...) {
		if w != nil {
			w.(C).Refused(raft.Committed, cause)
		}
	}
	for _, l := range append(late, m.applying.Late...) {
		l.Waiter.(C).Refused(raft.Unknown, cause)
	}
	m.applying = apply.Work{}
	m.commands.End(cause)
	m.admin.End(cause)
	for _, r := range m.resets {
		r.Done(raft.Unknown, cause)
	}
	m.resets = nil
	m.discardInstalled()
	for _, r := range m.reads.drain() {
		r.Caller.Ready(cause)
	}
	m.Applied.close(cause)
}

// Refuse fails the callers in inputs that will never be passed to Feed, and empties the inputs.
func (m *Member[C]) Refuse(cause error, in *Inputs[C]) {
	for _, c := range in.Commands {
		c.Refused(raft.NotAppended, cause)
	}
	for _, r := range in.Reads {
		r.Caller.Ready(cause)
	}
	for i := range in.Admin {
		if a := &in.Admin[i]; a.Withdrawn == nil {
			a.Caller.AdminReplied(AdminReply{Err: cause})
		}
	}
	for _, r := range in.Resets {
		r.Done(raft.NotAppended, cause)
	}
	for i := range in.Installed {
		if r := in.Installed[i].Reader; r != nil {
			m.host.Discard(r)
		}
	}
	*in = Inputs[C]{}
}

package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Member is one member of one group: the core, and all callers that wait for it. A host gives it a
// turn when something has happened, and at its [Member.Deadline]:
//
//	m.Awaits.All()
//	err := m.Feed(now, wall, &inputs, levels)
//	m.Tick(now)
//	for m.Dispatch(now, &output) {
//	}
//
// It keeps neither inputs nor output, so one goroutine can run many members, with one output.
type Member[C Proposer] struct {
	// These are for readers in any goroutine. All else belongs to the one that gives the turns.
	Readable Readable
	Applied  Applied
	Awaits   Awaits

	id    raft.PeerID
	host  Host
	hooks Hooks

	core      *core.Core
	commands  Commands[C]
	reads     readGroups
	admin     AdminServer
	resets    []Reset // that are not durable yet
	installed Installed
	tenure    tenure

	shortcuts core.Shortcuts // of this turn's last Take; zero: none since the last input
	levels    Levels         // as the core knows them
	applied   raft.Index     // as the core knows it
	applying  apply.Work     // what the applier is to be given next

	minApplyBytes, maxApplyBytes int // see TrimCache

	sharedLog bool
	shedding  bool // feedShed waits for a snapshot
}

// Options are what a member starts with.
type Options struct {
	Core    core.Options // without Kept and Damaged, which come from State
	Log     logmanager.Stored
	State   Recovered
	Applier *apply.Applier // that [Recover] has put into that state
	Host    Host
	Hooks   Hooks

	SharedLog bool // other groups write to the same log, see room.go
	// MinApplyBytes replaces Core.MaxApplyBytes while memory is short, see [Member.TrimCache].
	MinApplyBytes int
}

// New starts a member. It does not call the host before its first turn.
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

// Deadline returns when the member needs a turn even if nothing happens.
func (m *Member[C]) Deadline() time.Duration {
	next := m.core.NextDeadline()
	if at, ok := m.admin.Deadline(); ok {
		return min(next, at)
	}
	return next
}

// Tick acts on the core's timeouts, and reports whether one was due. It follows Feed, so that a
// late turn does not mistake waiting messages for silence.
func (m *Member[C]) Tick(now time.Duration) bool {
	due := now >= m.core.NextDeadline()
	if due {
		m.core.Tick(now)
		m.shortcuts = core.Shortcuts{}
	}
	return due
}

// End answers all callers that the member has taken, and those that a stopped applier has returned.
// It may follow a panic in a turn, so it does not use the core. See also [Member.Refuse].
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

// Refuse answers the callers among inputs that will never be fed, and empties the inputs.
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

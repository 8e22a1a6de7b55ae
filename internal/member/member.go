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
	// The fields Readable, Applied, Awaits and Staleness may be used from any goroutine. All other fields belong to the
	// goroutine that runs the member's event loop.
	Readable  Readable
	Applied   Applied
	Awaits    Awaits
	Staleness Staleness

	id    raft.PeerID
	host  Host
	hooks Hooks

	core     *core.Core
	commands Commands[C]
	reads    readGroups
	admin    AdminServer
	// resets are the pending ResetPeers requests, which replace the voters without a quorum. Each waits here until its
	// new configuration is on disk.
	resets    []Reset
	installed Installed
	tenure    tenure
	revisions revisions

	// shortcuts holds hints from the Raft core that save calls to it, such as "no more output". They expire with the
	// next input, or at the end of the event loop iteration.
	shortcuts core.Shortcuts
	// These two fields hold the values that were last passed to the Raft core, so that [Member.Feed] can detect
	// changes.
	levels  Levels
	applied raft.Index
	// applying collects the next batch of work for the applier.
	applying apply.Work

	share memoryShare

	sharedLog bool
	// shedding is set if the log must be compacted to free space once the pending snapshot is done.
	shedding bool
	// shedTo is the last index that the pending compaction may remove.
	shedTo raft.Index
}

// Options configure a new [Member].
type Options struct {
	// Core configures the Raft core. Its fields Kept, Damaged and MinFetchBytes need not be set, because [New] takes them from
	// Options.State and Options.Memory.
	Core  core.Options
	Log   logmanager.Stored
	State Recovered
	// Applier applies committed entries. Before calling [New], restore its state with [Recover], and store the result
	// in Options.State.
	Applier *apply.Applier
	Host    Host
	Hooks   Hooks

	// SharedLog is set if other groups write to the same log. See room.go.
	SharedLog bool
	// Memory is set if other groups use the same memory.
	Memory SharedMemory
}

// New creates a member. It calls no method of o.Host; those calls begin when the member's event loop first runs.
func New[C Proposer](now time.Duration, o Options) (*Member[C], error) {
	o.Core.Kept, o.Core.Damaged = o.State.Kept, nil
	if o.State.Damaged.Last.Index > 0 {
		o.Core.Damaged = new(o.State.Damaged)
	}
	o.Core.MinFetchBytes = o.Memory.MinApplyBytes
	c, err := core.New(o.Core, now, o.Log, o.State.Snapshot)
	if err != nil {
		return nil, err
	}
	m := &Member[C]{
		id: o.Core.ID, host: o.Host, hooks: o.Hooks, sharedLog: o.SharedLog,
		core: c, admin: *NewAdminServer(o.Core.ElectionTimeout),
		levels: Levels{Room: UnlimitedRoom}, applied: o.Applier.Applied(),
		share: memoryShare{SharedMemory: o.Memory, maxApplyBytes: o.Core.MaxApplyBytes},
	}
	m.commands.StartAt(m.applied)
	m.Readable.Start(c.ClockTolerance())
	m.Applied.start(m.applied)
	o.Applier.Progress = m.Applied.Advance
	return m, nil
}

// Deadline returns when the member's event loop must run next, even if no input arrives.
func (m *Member[C]) Deadline() time.Duration {
	next := m.core.NextDeadline()
	if at, ok := m.admin.Deadline(); ok {
		return min(next, at)
	}
	return next
}

// Tick handles the core's timeouts, and reports whether one was due. Call it after [Member.Feed] has delivered the
// queued messages. Otherwise a stalled event loop could time out a peer whose messages have already arrived.
func (m *Member[C]) Tick(now time.Duration) bool {
	due := now >= m.core.NextDeadline()
	if due {
		m.core.Tick(now)
		m.shortcuts = core.Shortcuts{}
	}
	return due
}

// End fails all pending requests when the member stops. That includes the commands that were still in the applier's
// queue: pass the results of [apply.Runner.Stop] as the last two arguments. End does not call the Raft core, which may
// have just panicked. See also [Member.Refuse].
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

// Refuse fails every request that is queued in the inputs, and empties them. Use it for inputs that will never be
// passed to [Member.Feed].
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

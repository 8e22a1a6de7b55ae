package member

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Feed passes all inputs to the Raft core, and empties them. Finished I/O comes first, because it frees capacity.
// Messages follow, because they may announce a new leader. New requests come last.
//
// After an error or a panic the member must be stopped. Each request is then either tracked by the member or still in
// the inputs, never both, so [Member.End] and [Member.Refuse] together fail it exactly once.
func (m *Member[C]) Feed(now time.Duration, wall time.Time, in *Inputs[C], l Levels) error {
	c := m.core
	m.shortcuts = core.Shortcuts{}
	c.SetWallClock(now, wall)
	c.ReadLinks(now)
	if in.Written > 0 {
		c.Written(now, in.Written)
		in.Written = 0
	}
	if l.Room != m.levels.Room {
		c.Room(now, l.Room)
	}
	if i := m.Applied.Load(); i > m.applied {
		m.applied = i
		c.Applied(now, i)
	}
	if l.Progress != m.levels.Progress {
		c.Progressed(now)
	}
	c.AppliedTime(now, l.AppliedTime)
	c.Saving(now, l.Saving, l.SaveWaits)
	c.Unsaved(now, l.Unsaved)
	c.WithholdVersions(now, l.WithheldVersions)
	c.VerifyAfter(now, l.Verifying.After)
	c.DeferComparisons(now, l.Verifying.Paced && l.Verifying.Permits == 0)
	if l.Verifying.Digest.Index != m.levels.Verifying.Digest.Index {
		c.Digested(now, l.Verifying.Digest)
	}
	saved := in.Saved.Last.Index > 0
	m.feedSnapshots(now, &in.Storage)
	if l.SaveFails {
		c.SaveFails(now)
	}
	if err := m.feedFetched(now, &in.Storage); err != nil {
		return err
	}
	if l.Trials != m.levels.Trials {
		c.TrialExecutes(now)
	}
	if l.TrialAbandoned != m.levels.TrialAbandoned {
		c.TrialAbandoned(now, l.TrialAbandoned)
	}
	for _, t := range in.Tried {
		c.Tried(now, t)
	}
	in.Tried = emptied(in.Tried)
	m.feedMessages(now, in)
	m.feedCommands(now, in)
	if l.WantsTenure != m.levels.WantsTenure || l.Working != m.levels.Working {
		c.SetLeaderWork(now, l.WantsTenure, l.Working)
	}
	m.levels = l
	m.feedAdmin(now, in)
	m.feedReads(now, in)
	m.feedShed(now, in, saved)
	m.feedOperator(now, &in.Operator)
	return nil
}

// feedSnapshots reports to the core the snapshots that were taken locally or received from other members.
func (m *Member[C]) feedSnapshots(now time.Duration, in *Storage) {
	// The Raft core must not see a snapshot that is ahead of its applied index. That can't happen here, because
	// [Member.Feed] has already passed on the latest applied index.
	if in.Saved.Last.Index > 0 {
		m.core.Saved(now, in.Saved)
		in.Saved = raft.SnapshotMeta{}
	}
	if p := in.Installing; p.Last.Index > 0 {
		m.core.InstallProgress(now, p.Last, p.Bytes)
		in.Installing = InstallProgress{}
	}
	for i := range in.Installed {
		end := &in.Installed[i]
		available := end.Reader != nil
		if available {
			m.installed.Add(end.Reader)
			end.Reader = nil
		}
		m.core.Installed(now, end.Meta, available)
	}
	in.Installed = emptied(in.Installed)
}

// feedFetched passes the entries that were read from disk to the core. It returns the error of a failed read that the
// core can't recover from.
func (m *Member[C]) feedFetched(now time.Duration, in *Storage) error {
	for _, f := range in.Fetched {
		switch {
		case f.Err == nil:
			m.core.Fetched(now, f.Peer, f.Entries)
		case !m.core.FetchFailed(now, f.Fetch):
			return f.Err
		case m.hooks.FetchFailed != nil:
			m.hooks.FetchFailed(f.Peer, f.Err)
		}
	}
	in.Fetched = emptied(in.Fetched)
	return nil
}

// feedMessages passes messages and stream events to the core, in the order in which they arrived.
func (m *Member[C]) feedMessages(now time.Duration, in *Inputs[C]) {
	for i := range in.Messages {
		m.revisions.note(&in.Messages[i], m.core)
	}
	next := 0
	for _, e := range in.Streams {
		for ; next < e.after; next++ {
			m.core.Receive(now, in.Messages[next])
		}
		switch e.input {
		case StreamBroken:
			m.core.StreamBroken(now, e.peer)
		case StreamReset:
			m.core.StreamReset(now, e.peer)
		case Delivering:
			m.core.Delivering(now, e.peer)
		}
	}
	for ; next < len(in.Messages); next++ {
		m.core.Receive(now, in.Messages[next])
	}
	in.Messages, in.Streams = emptied(in.Messages), emptied(in.Streams)
}

// feedCommands proposes all newly arrived commands as one batch.
func (m *Member[C]) feedCommands(now time.Duration, in *Inputs[C]) {
	if len(in.Commands) == 0 {
		return
	}
	for _, c := range in.Commands {
		p, wanted := c.Proposal(now)
		if !wanted {
			c.Refused(raft.NotAppended, context.Canceled)
			continue
		}
		p.ID = m.commands.Propose(c)
		in.proposals = append(in.proposals, p)
	}
	in.Commands = emptied(in.Commands)
	m.core.Propose(now, in.proposals)
	in.proposals = emptied(in.proposals)
}

// feedAdmin queues new admin requests, and starts those that are ready to run on the Raft core.
func (m *Member[C]) feedAdmin(now time.Duration, in *Inputs[C]) {
	for i := range in.Admin {
		if a := &in.Admin[i]; a.Withdrawn != nil {
			m.admin.Withdraw(a.Request.ID, a.Withdrawn)
		} else if a.Request.Op == OpCheckPipelines {
			a.Caller.AdminReplied(AdminReply{Err: m.revisions.checkPipelines(m.id, new(m.core.Status()))})
		} else {
			m.admin.Receive(now, a.Request, a.Caller)
		}
	}
	in.Admin = emptied(in.Admin)
	for t, ok := m.admin.Next(now); ok; t, ok = m.admin.Next(now) {
		if m.hooks.AdminAccepted != nil {
			t = m.hooks.AdminAccepted(t)
		}
		t.do(now, m.core)
		if m.hooks.AdminStarted != nil {
			m.hooks.AdminStarted(now, t)
		}
	}
}

// Package membertest runs a [member.Member] for simulations with trivial disks and state machines. The simulation
// passes in one input at a time, and executes the outputs itself:
//
//	m.Receive(now, msg)
//	for m.Take(now, &o) {
//		// Write, send and apply; report each with a further input.
//	}
package membertest

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Member wraps a [member.Member] and its queued inputs. It has no references to outside state, so a simulation can fork
// it with a deep copy.
type Member struct {
	*member.Member[*command]

	in       inputs
	levels   member.Levels
	requests uint64 // the number of admin requests so far

	// applied is set if the applied index has advanced, and the Raft core has not been told yet.
	applied bool
	// turning is true from the time that the member gets an input until all resulting outputs have been taken.
	turning bool
	// endedAt is when the last iteration of the member's event loop ended.
	endedAt time.Duration
}

type inputs = member.Inputs[*command]

// Start creates a member from a stored log and a snapshot. Its applied index starts at the snapshot's last index.
func Start(
	o core.Options, now time.Duration, log logmanager.Stored, snapshot raft.SnapshotMeta,
) (*Member, error) {
	state := member.Recovered{Snapshot: snapshot}
	if o.Damaged != nil {
		state.Damaged = *o.Damaged
	}
	m, err := member.New[*command](now, member.Options{
		Core: o, Log: log, State: state,
		Applier: apply.New(nil, snapshot.Last.Index), Host: nobody{},
	})
	if err != nil {
		return nil, err
	}
	return &Member{Member: m, levels: member.Levels{Room: member.UnlimitedRoom}, turning: true}, nil
}

// feed passes all inputs to the member. It derives the wall clock from the monotonic time, so that the core never sees
// the wall clock jump.
func (m *Member) feed(now time.Duration) {
	m.Awaits.All()
	m.applied, m.turning = false, true
	err := m.Feed(now, time.Unix(0, int64(now)), &m.in, m.levels)
	invariant.Check(err == nil, "a plain disk can be read")
}

// Take stores the member's next output in o, and reports whether there is one.
//
// If there is none, Take checks for missed work. It runs the member again, including for the wake-ups that
// [member.Awaits] suppressed, and asserts that there is still no output.
func (m *Member) Take(now time.Duration, o *core.Output) bool {
	if m.turning {
		if m.Dispatch(now, o) {
			return true
		}
		m.turning, m.endedAt = false, now
		if deadline := m.Deadline(); deadline > now {
			m.expectNothing(now, deadline, o, "a turn ends when no work is left")
		}
	}
	written := m.in.Written != 0
	if !written && !m.applied {
		return false
	}
	awaited := (written && m.Awaits.Written()) || (m.applied && m.Awaits.Applied())
	deadline := m.Deadline()
	m.feed(now)
	// New output is legitimate only if the member was waiting for this input, time has passed, or a timeout is due.
	if awaited || now > m.endedAt || now >= deadline {
		return m.Take(now, o)
	}
	m.expectNothing(now, deadline, o, "news that is not awaited changes nothing")
	m.turning = false
	return false
}

func (m *Member) expectNothing(now, deadline time.Duration, o *core.Output, claim string) {
	invariant.Check(!m.Dispatch(now, o) && m.Deadline() >= deadline, claim)
}

// Destination returns the address to which an outgoing message must be sent.
func (m *Member) Destination(msg *raft.Message) (addr string, known bool) {
	return shard.Destination(msg, m)
}

// Written reports that the writes up to seq are durable.
func (m *Member) Written(seq uint64) { m.in.Written = seq }

// AppliedUpTo reports the progress of the state machine.
func (m *Member) AppliedUpTo(i raft.Index) {
	m.Applied.Advance(i)
	m.applied = true
}

// Tick acts on the timeouts that are due.
func (m *Member) Tick(now time.Duration) {
	m.feed(now)
	m.Member.Tick(now)
}

// Receive passes a peer's message to the member.
func (m *Member) Receive(now time.Duration, msg raft.Message) {
	m.in.Messages = append(m.in.Messages, msg)
	m.feed(now)
}

// StreamBroken reports that the connection from a peer has ended.
func (m *Member) StreamBroken(now time.Duration, from raft.PeerID) {
	m.in.AddStreamEvent(member.StreamBroken, from)
	m.feed(now)
}

// Propose proposes a command. p.ID is ignored, because the member assigns the id.
func (m *Member) Propose(now time.Duration, p core.Proposal) {
	m.in.Commands = append(m.in.Commands, &command{proposal: p})
	m.feed(now)
}

// Read asks for a linearizable read.
func (m *Member) Read(now time.Duration) {
	m.in.Reads = append(m.in.Reads, &member.Read{Caller: nobody{}})
	m.feed(now)
}

// Fetched delivers the log entries that the member asked to read from disk with the request f.
func (m *Member) Fetched(now time.Duration, f core.Fetch, entries []raft.Entry) {
	m.in.Fetched = append(m.in.Fetched, member.Fetched{Fetch: f, Entries: entries})
	m.feed(now)
}

// Saved tells the member that a local snapshot has been saved.
func (m *Member) Saved(now time.Duration, meta raft.SnapshotMeta) {
	m.in.AddSaved(meta)
	m.feed(now)
}

// Installed tells the member that a snapshot download has ended. The last argument says whether it succeeded.
func (m *Member) Installed(now time.Duration, meta raft.SnapshotMeta, available bool) {
	end := member.InstallEnd{Meta: meta}
	if available {
		end.Reader = installed{meta: meta}
	}
	m.in.Installed = append(m.in.Installed, end)
	m.feed(now)
}

// Change requests a membership change. Its outcome will appear in [core.Output].Changes under the returned ID.
func (m *Member) Change(now time.Duration, ifIndex raft.Index, edits ...message.Edit) (id uint64) {
	return m.ask(now, member.AdminRequest{Op: member.OpChangePeers, Edits: edits, IfIndex: ifIndex})
}

// Transfer asks for a transfer of leadership.
func (m *Member) Transfer(now time.Duration, to raft.PeerID) {
	m.ask(now, member.AdminRequest{Op: member.OpTransfer, To: to})
}

func (m *Member) ask(now time.Duration, r member.AdminRequest) (id uint64) {
	m.requests++
	r.ID = m.requests
	m.in.Admin = append(m.in.Admin, member.AdminInput{Request: r, Caller: nobody{}})
	m.feed(now)
	return r.ID
}

// Withdraw abandons a membership change.
func (m *Member) Withdraw(now time.Duration, id uint64, cause error) {
	r := member.AdminRequest{ID: id}
	m.in.Admin = append(m.in.Admin, member.AdminInput{Request: r, Withdrawn: cause})
	m.feed(now)
}

// ResetPeers forces a new configuration. See [core.Core.ResetPeers].
func (m *Member) ResetPeers(now time.Duration, voters []raft.Peer) (refusal error) {
	done := func(_ raft.Outcome, err error) { refusal = err }
	m.in.Resets = append(m.in.Resets, member.Reset{Voters: voters, Done: done})
	m.feed(now)
	return refusal
}

// Tune changes the timeouts, and the retention of the log.
func (m *Member) Tune(now time.Duration, t member.Tuning) {
	m.in.Tune = &t
	m.feed(now)
}

// SetHints replaces the list of addresses that members have reported for themselves. See [core.Core.SetHints].
func (m *Member) SetHints(now time.Duration, hints []raft.Peer) {
	m.in.Hints = &hints
	m.feed(now)
}

// VerifyAfter asks the members to compare digests of their states at an index after i. See [core.Core.VerifyAfter].
func (m *Member) VerifyAfter(now time.Duration, i raft.Index) {
	m.levels.Verifying.After = i
	m.feed(now)
}

// Digested reports the digest of the member's state. See [core.Core.Digested].
func (m *Member) Digested(now time.Duration, d message.Digest) {
	m.levels.Verifying.Digest = d
	m.feed(now)
}

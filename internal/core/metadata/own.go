// Package metadata maintains the metadata in a configuration: the members' versions, labels and schemas, the group's
// state machine version, and the list of members whose state has diverged.
//
// A follower keeps reporting its metadata ([View.Report]) to the leader until it sees that metadata in the configuration. The
// leader appends a configuration with the same members and the new metadata ([View.Revise]). So reports need no
// acknowledgement, a lost report or a leader change needs no special case, and a group without metadata sends and
// writes nothing. Docs: docs/internals/decisions/0016-notes-in-the-configuration.md.
package metadata

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Own is the metadata that a member reports about itself.
type Own struct {
	self raft.Description

	// withheld delays a state machine upgrade. The group's version may not exceed this member's version minus this
	// number.
	withheld uint32
	// tellUntil is when the member stops waking an idle leader to report that it is ready for a state machine upgrade.
	tellUntil time.Duration

	// digest is the newest digest of the member's state.
	digest message.Digest
	// digestedAt is when the member last computed a digest of its state. Initially it is the time passed to [NewOwn].
	digestedAt time.Duration
	// wantedAfter, if nonzero, requests a comparison of all members' state machines at a higher log index.
	wantedAfter raft.Index
	// replacedAt is the log index of the latest backup or snapshot that replaces the member's state.
	replacedAt raft.Index
	// waits is set while the member postpones its requests to compare the members' states.
	waits bool
	// recheckRequested keeps [Own.RequestRecheck] from repeating its request.
	recheckRequested bool
	// flagged is true if the configuration listed this member's state machine as diverged or disputed at the last
	// call of [Own.RequestRecheck].
	flagged bool
}

// NewOwn returns a member's initial metadata. The timer for periodic divergence checks starts at the given time.
func NewOwn(self raft.Description, begin time.Duration) Own {
	return Own{self: self, digestedAt: begin}
}

// report returns the message that sends the member's metadata to the leader.
func (o *Own) report(round uint64) *message.Report {
	return &message.Report{
		Round: round, Version: o.self.Version, Withheld: o.withheld, Labels: o.self.Labels,
		Digest: o.digest, VerifyAfter: o.asksAfter(),
	}
}

// hasNews reports whether the member should send its metadata to the leader, because conf does not reflect it yet.
func (o *Own) hasNews(conf *raft.Configuration) bool {
	return (o.self.Version != conf.Version && !conf.IsWitness(o.self.ID)) || o.unnoted(conf)
}

// awaitsLeader reports whether heartbeats must continue because the leader has yet to record this member's metadata. Merely
// running a newer state machine version than the group does not count, because a rolling upgrade may take days.
func (o *Own) awaitsLeader(now time.Duration, conf *raft.Configuration) bool {
	return (now < o.tellUntil && o.allows() > conf.Version) || o.unnoted(conf)
}

func (o *Own) unnoted(conf *raft.Configuration) bool {
	noted := &conf.Verification
	return !sameDescription(conf.Description(o.self.ID), o.self) ||
		(noted.Pending != 0 && noted.Pending == o.digest.Index) || unmet(o.asksAfter(), noted)
}

func sameDescription(a, b raft.Description) bool {
	return a.ID == b.ID && a.Version == b.Version && maps.Equal(a.Labels, b.Labels)
}

// Withhold delays a state machine upgrade: the group must stay the given number of versions behind this member. If the
// number has decreased, the member keeps notifying the leader until tellUntil.
func (o *Own) Withhold(versions uint32, tellUntil time.Duration) {
	if versions < o.withheld {
		o.tellUntil = tellUntil
	}
	o.withheld = min(versions, o.self.Version)
}

// allows returns the highest state machine version to which this member lets the leader upgrade the group.
func (o *Own) allows() uint32 { return o.self.Version - o.withheld }

// Digested records the digest of the member's state.
func (o *Own) Digested(now time.Duration, d message.Digest) { o.digest, o.digestedAt = d, now }

// VerifyAfter requests a comparison of all members' state machines at some index above i.
func (o *Own) VerifyAfter(i raft.Index) { o.wantedAfter = max(o.wantedAfter, i) }

// Defer sets whether the member postpones its requests to compare all members' state machines.
func (o *Own) Defer(waits bool) { o.waits = waits }

// wantsComparison reports whether the member has a pending or postponed request to compare all members' state machines.
func (o *Own) wantsComparison(conf *raft.Configuration) bool {
	return unmet(o.wantedAfter, &conf.Verification)
}

// asksAfter returns the log index above which this member wants all state machines to be compared. It returns 0 if
// there is no such request, or if the request is postponed.
func (o *Own) asksAfter() raft.Index {
	if o.waits {
		return 0
	}
	return o.wantedAfter
}

// unmet reports whether a comparison of the members' state machines has yet to begin above the requested log index.
// Index 0 means that none was requested.
func unmet(after raft.Index, noted *raft.Verification) bool {
	return after != 0 && max(noted.Index, noted.Pending) <= after
}

// StateReplaced records that a backup or a snapshot replaces the member's state when the given index is applied.
func (o *Own) StateReplaced(at raft.Index) { o.replacedAt, o.recheckRequested = at, false }

// RequestRecheck requests a new comparison of the members' state machines, unless this member passed the last one.
//
// It does so once for each new state: after a start, and after [Own.StateReplaced]. It does so again if the member's
// finding ends without a comparison. A removal causes that for a disputed member.
func (o *Own) RequestRecheck(conf *raft.Configuration, applied raft.Index, caughtUp bool) {
	id, noted := o.self.ID, &conf.Verification
	named := slices.Contains(noted.Diverged, id) || slices.Contains(noted.Disputed, id)
	if o.flagged && !named {
		o.recheckRequested = false
	}
	o.flagged = named
	if o.recheckRequested || !caughtUp || applied < max(conf.Index, o.replacedAt) {
		return
	}
	_, member := conf.Peer(id)
	o.recheckRequested = member && noted.Pending == 0
	if o.recheckRequested && noted.Index != 0 && !slices.Contains(noted.Agreed, id) {
		o.VerifyAfter(applied)
	}
}

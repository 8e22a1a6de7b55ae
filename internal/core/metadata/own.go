// Package metadata keeps up to date what a configuration says about its members besides who they
// are: their descriptions and schemas, the version of the group, and whose state has diverged.
//
// All are kept up to date in one way. A follower reports to the leader for as long as its
// configuration lacks something that it knows ([Own]), and the leader appends a configuration with
// the same members and new metadata ([Review]). So nothing is acknowledged, a lost report or a lost
// leader needs no special case, and a group that uses none of this sends and writes nothing. Docs:
// docs/internals/decisions/0016-notes-in-the-configuration.md.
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

	// withheld is how far the member keeps the group's version below its own.
	withheld uint32
	// tellUntil is set when the field withheld decreases. Until that time, the member keeps waking a sleeping leader
	// to report the higher version that it now allows.
	tellUntil time.Duration

	// digest is the newest digest of the member's state.
	digest message.Digest
	// digestedAt is when digest was computed, or else when the comparison schedule began.
	digestedAt       time.Duration
	wantedAfter      raft.Index // see [Own.VerifyAfter]
	waits            bool       // see [Own.Defer]
	recheckRequested bool       // see [Own.RequestRecheck]
	// flagged is set if the member was marked as diverged or disputed at the last heartbeat.
	flagged bool
}

// NewOwn returns the metadata of a member whose schedule of comparisons begins at the given time.
func NewOwn(self raft.Description, begin time.Duration) Own {
	return Own{self: self, digestedAt: begin}
}

// Report returns what the member tells its leader in answer to a round of heartbeats.
func (o *Own) Report(round uint64) *message.Report {
	return &message.Report{
		Round: round, Version: o.self.Version, Withheld: o.withheld, Labels: o.self.Labels,
		Digest: o.digest, VerifyAfter: o.asksAfter(),
	}
}

// HasNews reports whether the member knows something that the configuration lacks.
func (o *Own) HasNews(conf *raft.Configuration) bool {
	return o.self.Version != conf.Version && !conf.IsWitness(o.self.ID) || o.unnoted(conf)
}

// Waits reports whether the member waits for a configuration with new metadata. A member whose recorded version is
// above the group's does not count as waiting for that reason, because an upgrade may take days.
func (o *Own) Waits(now time.Duration, conf *raft.Configuration) bool {
	return now < o.tellUntil && o.Allows() > conf.Version || o.unnoted(conf)
}

func (o *Own) unnoted(conf *raft.Configuration) bool {
	noted := &conf.Verification
	return !sameDescription(conf.Description(o.self.ID), o.self) ||
		noted.Pending != 0 && noted.Pending == o.digest.Index || unmet(o.asksAfter(), noted)
}

func sameDescription(a, b raft.Description) bool {
	return a.ID == b.ID && a.Version == b.Version && maps.Equal(a.Labels, b.Labels)
}

// Withhold keeps the group's version at least the given number below the member's. If that allows a higher version
// than before, the member keeps reporting that version until the time tellUntil.
func (o *Own) Withhold(versions uint32, tellUntil time.Duration) {
	if versions < o.withheld {
		o.tellUntil = tellUntil
	}
	o.withheld = min(versions, o.self.Version)
}

// Allows returns the highest version that the member lets its group have.
func (o *Own) Allows() uint32 { return o.self.Version - o.withheld }

// Digested records the digest of the member's state.
func (o *Own) Digested(now time.Duration, d message.Digest) { o.digest, o.digestedAt = d, now }

// VerifyAfter asks for a comparison of the states at a later index than i.
func (o *Own) VerifyAfter(i raft.Index) { o.wantedAfter = max(o.wantedAfter, i) }

// Defer sets whether the member postpones its requests for a state comparison.
func (o *Own) Defer(waits bool) { o.waits = waits }

// Deferred reports whether the member's requests for a state comparison are postponed.
func (o *Own) Deferred() bool { return o.waits }

// WantsComparison reports whether the member has an outstanding request for a state comparison, even a deferred one.
func (o *Own) WantsComparison(conf *raft.Configuration) bool {
	return unmet(o.wantedAfter, &conf.Verification)
}

// asksAfter returns the index after which the member requests a state comparison now, or 0 if it requests none.
func (o *Own) asksAfter() raft.Index {
	if o.waits {
		return 0
	}
	return o.wantedAfter
}

// unmet reports whether a state comparison was requested after an index, and none has begun since.
func unmet(after raft.Index, noted *raft.Verification) bool {
	return after != 0 && max(noted.Index, noted.Pending) <= after
}

// RequestRecheck requests a state comparison if the last one did not confirm this member's state. The recorded result
// may be out of date: the member may have been rebuilt since it was marked as diverged, or it may have lost that mark
// by being removed and added again. The member asks once it has caught up after its start, and again whenever the mark
// is cleared.
func (o *Own) RequestRecheck(conf *raft.Configuration, applied raft.Index, caughtUp bool) {
	id, noted := o.self.ID, &conf.Verification
	named := slices.Contains(noted.Diverged, id) || slices.Contains(noted.Disputed, id)
	if o.flagged && !named {
		o.recheckRequested = false
	}
	o.flagged = named
	if o.recheckRequested || !caughtUp || applied < conf.Index {
		return
	}
	_, member := conf.Peer(id)
	o.recheckRequested = member && noted.Pending == 0
	if o.recheckRequested && noted.Index != 0 && !slices.Contains(noted.Agreed, id) {
		o.VerifyAfter(applied)
	}
}

package metadata

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Review is the leader's state for copying the members' metadata, such as their versions, into the configuration.
type Review struct {
	// dueAt is the earliest time for the next review.
	dueAt time.Duration
	// awaitsSchemas is set while the leader of a new group delays commands, until the initial voters have reported their schemas.
	awaitsSchemas bool
	comparison
}

// IsDue reports whether the leader should call [View.Revise], now that it has begun the given heartbeat round. That waits until
// the group has a life ID.
func (r *Review) IsDue(round uint64, conf *raft.Configuration) bool {
	return time.Duration(round) >= r.dueAt && conf.Life != 0
}

// AwaitsSchemas reports whether the leader must delay commands, because its new group has yet to report its schemas.
func (r *Review) AwaitsSchemas() bool { return r.awaitsSchemas }

// comparison is the leader's record of a comparison of the members' states.
type comparison struct {
	// index is the log index at which the members are comparing their state machines. since is when this leader first
	// saw that comparison.
	index raft.Index
	since time.Duration
	// until is when the leader stops waiting for the members' state machine hashes. It is 0 until a majority has sent
	// one.
	until time.Duration
}

// evidence is the input from which [Review.revise] updates the metadata in a configuration.
type evidence struct {
	Now time.Duration
	// Reports holds the metadata recently reported by the leader and each peer that it replicates to. The value is nil
	// if a peer has sent none.
	Reports map[raft.PeerID]*message.Report
	// Expected lists the members from which the leader expects a state machine hash. They seem to be up.
	Expected []raft.PeerID
	// LeastVersion is a state machine version that needs no report.
	LeastVersion uint32

	Commit, Last raft.Index
	// ComparisonDue is set if it is time for the periodic comparison of the members' state machines.
	ComparisonDue bool
	// Patience is the minimum time that the leader waits for more state machine hashes after a majority has answered.
	Patience time.Duration
	// MaxBytes is the size limit of the encoded configuration; see [MaxBytes].
	MaxBytes int
}

// revise brings the metadata of a configuration up to date, and reports whether it has changed.
func (r *Review) revise(next *raft.Configuration, h *evidence) bool {
	described, raised, verified := describe(next, h), raiseVersion(next, h), r.verify(next, h)
	return described || raised || verified
}

// describe copies each member's reported version and labels into next, and reports whether anything has changed. New
// labels may fill the configuration only to half its size limit, which leaves space to add members.
func describe(next *raft.Configuration, h *evidence) (changed bool) {
	// Leave the schemas out of the size check below, because they have a separate limit.
	schemas, limit := next.Schemas, h.MaxBytes/2
	next.Schemas = nil
	// Large schemas may take more than the other half.
	left := h.MaxBytes
	for _, s := range schemas {
		left -= len(s.Data)
	}
	limit = min(limit, left)
	defer func() { next.Schemas = schemas }()
	for _, p := range next.Members() {
		r, old := h.Reports[p.ID], next.Description(p.ID)
		if r == nil {
			continue
		}
		for _, d := range [...]raft.Description{
			{ID: p.ID, Version: r.Version, Labels: r.Labels}, {ID: p.ID, Version: r.Version}, {ID: p.ID},
		} {
			setDescription(next, d)
			if sameDescription(d, old) || len(raft.EncodeConfiguration(*next)) <= limit {
				break
			}
		}
		changed = changed || !sameDescription(next.Description(p.ID), old)
	}
	return changed
}

// setDescription stores a member's version and labels in conf, or removes its record if it has neither.
func setDescription(conf *raft.Configuration, d raft.Description) {
	conf.Descriptions = slices.DeleteFunc(conf.Descriptions,
		func(old raft.Description) bool { return old.ID == d.ID })
	if d.Version != 0 || len(d.Labels) > 0 {
		conf.Descriptions = append(conf.Descriptions, d)
	}
}

// maxConfigurationBytes limits the size of a configuration with its metadata. Decoders accept at most 64 KiB, and the
// message around the configuration must fit in that too.
const maxConfigurationBytes = 60 << 10

// MaxBytes returns the size limit of a configuration with metadata. maxEntryBytes is the largest entry that a message
// can carry, or 0 if there is no limit.
func MaxBytes(maxEntryBytes int) int {
	if maxEntryBytes > 0 {
		return min(maxConfigurationBytes, maxEntryBytes/2)
	}
	return maxConfigurationBytes
}

// Trim drops the metadata that former members no longer need, and any metadata that makes the configuration exceed maxBytes.
func Trim(next *raft.Configuration, maxBytes int) {
	message.CopyMetadata(next, next)
	v := &next.Verification
	if len(next.Descriptions)+len(next.Schemas) == 0 && v.Index == 0 {
		return
	}
	tooLarge := func() bool { return len(raft.EncodeConfiguration(*next)) > maxBytes }
	if tooLarge() {
		next.Descriptions, next.Schemas = nil, nil // the members will report this metadata again
	}
	for _, list := range [...]*[]raft.PeerID{&v.Agreed, &v.Disputed, &v.Diverged} {
		for len(*list) > 1 && tooLarge() {
			*list = (*list)[:len(*list)/2]
		}
	}
}

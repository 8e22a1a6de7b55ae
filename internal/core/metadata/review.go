package metadata

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Review is a leader's part: it turns reports into metadata.
type Review struct {
	// The pending comparison.
	index raft.Index
	since time.Duration
	until time.Duration // when it stops waiting for the rest; 0: no majority has answered yet
}

// Evidence is what a leader knows when it reviews the metadata.
type Evidence struct {
	Now time.Duration
	// Reports are the recent ones of the leader and of every peer that it sends the log; nil for a
	// peer that has sent none.
	Reports map[raft.PeerID]*message.Report
	// Expected are the members that are there and understand comparisons, as far as it knows.
	Expected []raft.PeerID

	Commit, Last  raft.Index
	ComparisonDue bool          // by the leader's schedule
	Patience      time.Duration // the least that a comparison waits for a minority
	MaxBytes      int           // see [MaxBytes]
}

// Revise brings the metadata of a configuration up to date, and reports whether it has changed.
func (r *Review) Revise(next *raft.Configuration, h *Evidence) bool {
	described, raised, verified := describe(next, h), raiseVersion(next, h), r.verify(next, h)
	return described || raised || verified
}

// describe brings the descriptions up to date, and reports whether one has changed. They may fill a
// configuration by half, so that members can still be added; beyond that, new labels are left out.
func describe(next *raft.Configuration, h *Evidence) (changed bool) {
	schemas := next.Schemas // they have their own share
	next.Schemas = nil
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
			if sameDescription(d, old) || len(raft.EncodeConfiguration(*next)) <= h.MaxBytes/2 {
				break
			}
		}
		changed = changed || !sameDescription(next.Description(p.ID), old)
	}
	return changed
}

// setDescription replaces the description of a member. An empty one is not listed.
func setDescription(conf *raft.Configuration, d raft.Description) {
	conf.Descriptions = slices.DeleteFunc(conf.Descriptions,
		func(old raft.Description) bool { return old.ID == d.ID })
	if d.Version != 0 || len(d.Labels) > 0 {
		conf.Descriptions = append(conf.Descriptions, d)
	}
}

// maxConfigurationBytes bounds a configuration with metadata. Decoders take 64 KiB, including the
// message.
const maxConfigurationBytes = 60 << 10

// MaxBytes returns how large metadata may make a configuration, given the largest entry that a
// message can carry; 0: any.
func MaxBytes(maxEntryBytes int) int {
	if maxEntryBytes > 0 {
		return min(maxConfigurationBytes, maxEntryBytes/2)
	}
	return maxConfigurationBytes
}

// Trim drops the metadata of former members, and that for which there is no room.
func Trim(next *raft.Configuration, maxBytes int) {
	message.CopyMetadata(next, next)
	v := &next.Verification
	if len(next.Descriptions)+len(next.Schemas) == 0 && v.Index == 0 {
		return
	}
	tooLarge := func() bool { return len(raft.EncodeConfiguration(*next)) > maxBytes }
	if tooLarge() {
		next.Descriptions, next.Schemas = nil, nil // the members report again
	}
	for _, list := range [...]*[]raft.PeerID{&v.Agreed, &v.Disputed, &v.Diverged} {
		for len(*list) > 1 && tooLarge() {
			*list = (*list)[:len(*list)/2]
		}
	}
}

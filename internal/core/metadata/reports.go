package metadata

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file carries the metadata from the followers to the leader, and from there into the configuration.

var errInvalidLabels = errors.New("it describes itself with invalid labels")

// Report sends this member's metadata to the leader, if the configuration lacks some of it. It runs after the reply to the given
// heartbeat round. Reads may cause many heartbeats, so reports are rate-limited.
func (v *View) Report(round uint64) {
	schema := v.schemaNews()
	if v.Now >= v.Reporting.dueAt && (v.State.hasNews(v.Log.Configuration()) || schema != "") {
		v.Reporting.dueAt = v.Now + v.Interval
		r := v.State.report(round)
		r.Schema = schema
		v.Member.Send(v.Leader, r)
	}
}

// AwaitsLeader reports whether this member has metadata that the leader has yet to record. Heartbeats must then continue,
// because only they trigger a report.
func (v *View) AwaitsLeader() bool {
	conf := v.Log.Configuration()
	return (conf.Life != 0 && v.State.awaitsLeader(v.Now, conf)) || v.schemaNews() != ""
}

// OnReport stores a follower's report. It returns an error if the report is invalid.
func (v *View) OnReport(from raft.PeerID, b *message.Report) error {
	p := v.follower(from)
	if p == nil || b.Round > v.Round {
		return nil
	}
	if (raft.Description{ID: from, Labels: b.Labels}).Validate() != nil {
		return errInvalidLabels
	}
	newest := p.report == nil || p.report.Round <= b.Round
	if newest && b.Round != 0 {
		p.report = b
	}
	if (newest || b.Round == 0) && b.Schema != "" && v.Settings.CheckCommand != nil {
		p.schema = b.Schema
	}
	return nil
}

// ReportOf returns the metadata that a member has recently reported to this leader, or nil. Reports expire, because the member
// may have restarted with another program.
func (v *View) ReportOf(id raft.PeerID) *message.Report {
	if id == v.id() {
		return v.State.report(v.Round)
	}
	p := v.follower(id)
	if p == nil || v.hasExpired(p.report) {
		return nil
	}
	return p.report
}

func (v *View) hasExpired(r *message.Report) bool {
	return r == nil || v.Now-time.Duration(r.Round) > v.Lifetime
}

// ExpectsRevision reports whether this leader will probably soon change the metadata in the configuration.
func (v *View) ExpectsRevision() bool {
	conf := v.Log.Configuration()
	return conf.Life != 0 && (v.versionRises() || conf.Verification.Pending != 0 || v.comparisonDue())
}

// Revise returns a configuration with updated metadata for this leader to append, or nil if nothing has changed. A review must
// be due; see [Review.IsDue].
func (v *View) Revise() *raft.Configuration {
	conf := v.Log.Configuration()
	v.Review.dueAt = v.Now + v.Interval
	reported := false
	for _, p := range v.followers {
		if v.hasExpired(p.report) {
			p.report = nil
		}
		reported = reported || p.report != nil
	}
	if !reported && !v.State.hasNews(conf) && conf.Verification.Pending == 0 && !v.comparisonDue() && !v.hasSchemaNews() {
		return nil
	}
	next := conf.Clone()
	noted := v.NoteSchemas(&next)
	if revised := v.Review.revise(&next, v.evidence()); !revised && !noted {
		return nil
	}
	return &next
}

// evidence gathers the inputs of a review. A new leader expects reports from all members, because it does not know yet which
// are up.
func (v *View) evidence() *evidence {
	h := &evidence{
		Now: v.Now, Reports: map[raft.PeerID]*message.Report{v.id(): v.ReportOf(v.id())}, Expected: []raft.PeerID{v.id()},
		Commit: v.Log.Commit(), Last: v.Log.Last().Index, ComparisonDue: v.comparisonDue(),
		LeastVersion: v.Settings.LeastVersion, Patience: v.Patience, MaxBytes: v.MaxBytes,
	}
	for id := range v.followers {
		h.Reports[id] = v.ReportOf(id)
		if v.IsNew || v.Member.HasHeard(id) {
			h.Expected = append(h.Expected, id)
		}
	}
	return h
}

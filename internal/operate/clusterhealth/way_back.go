package clusterhealth

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

const (
	// KindNoWayBack identifies the warning that the processes lack some of a group's entries since the last scheduled backup.
	KindNoWayBack = "no-way-back"
	// KindArchiveNeeded identifies the warning that only drained processes have some of those entries.
	KindArchiveNeeded = "archive-needed"
)

// processSpan is a range of a group's entries on one process.
type processSpan struct {
	notice.Span
	on *adminjson.ClusterProcess
}

// judgeWayBack compares the entries that all processes have of each group with the cluster's last backup.
func (j *viewBuilder) judgeWayBack() {
	for _, r := range j.reports {
		if r.LastBackup.After(j.LastBackup) {
			j.LastBackup = r.LastBackup
		}
	}
	if j.LastBackup.IsZero() {
		return
	}
	spans, needed := j.spansByGroup(), map[raft.PeerID][]raft.GroupID{}
	for i := range j.Groups {
		g := &j.Groups[i]
		if g.State == adminjson.Creating || g.State == adminjson.Deleting || g.State == adminjson.Unlisted {
			continue
		}
		all := spans[g.Group]
		staying := slices.DeleteFunc(slices.Clone(all), func(s processSpan) bool { return s.on.Drained })
		switch {
		case isShort(all, j.LastBackup):
			g.Warnings = append(g.Warnings, newFinding("", KindNoWayBack, "the processes that answer lack entries since the last "+
				"scheduled backup, so a mistake may not be undone exactly: run the scheduled backup now"))
		case isShort(staying, j.LastBackup):
			for _, s := range leadingToPresent(all) {
				if s.on.Drained {
					needed[s.on.ID] = append(needed[s.on.ID], raft.GroupID(g.Name))
				}
			}
		}
	}
	for _, p := range j.Processes {
		if names := slices.Compact(needed[p.ID]); len(names) > 0 {
			j.warnArchiveNeeded(p.ID, names)
		}
	}
}

func (j *viewBuilder) spansByGroup() map[raft.GroupID][]processSpan {
	all := map[raft.GroupID][]processSpan{}
	for id, r := range j.reports {
		for group, spans := range r.Spans {
			for _, s := range spans {
				all[group] = append(all[group], processSpan{s, j.processes[id]})
			}
		}
	}
	return all
}

func (j *viewBuilder) warnArchiveNeeded(id raft.PeerID, names []raft.GroupID) {
	// Replace the usual advice to empty a retired process's data directory.
	j.Health.Warnings = slices.DeleteFunc(j.Health.Warnings, func(w adminjson.HostFinding) bool {
		return w.Member == id && w.Kind == kindRetired
	})
	j.Health.Warnings = append(j.Health.Warnings, adminjson.HostFinding{
		Groups: len(names), Examples: names[:min(len(names), health.MaxExamples)],
		Finding: newFinding(id, KindArchiveNeeded, "has entries since the last scheduled backup that only drained processes have. "+
			"Run the scheduled backup before you remove it, and keep its data directory for as long as you may have to undo an earlier mistake"),
	})
}

// isShort reports whether the spans are known not to lead from a backup to the present.
func isShort(spans []processSpan, backup time.Time) (short bool) {
	for _, s := range leadingToPresent(spans) {
		// The time of a backup has only whole seconds.
		if !s.Since.IsZero() && s.Since.Unix() <= backup.Unix() {
			return false
		}
		short = short || !s.Since.IsZero()
	}
	return short
}

// leadingToPresent returns the spans from which other spans lead to the most advanced replica, without a hole.
func leadingToPresent(spans []processSpan) (chain []processSpan) {
	newestFirst := slices.SortedFunc(slices.Values(spans), func(a, b processSpan) int { return cmp.Compare(b.Last, a.Last) })
	if !slices.ContainsFunc(spans, func(s processSpan) bool { return !s.HasMovedAway }) {
		return nil
	}
	for _, s := range newestFirst {
		continues := func(next processSpan) bool {
			return s.Last >= next.Base || (!next.Since.IsZero() && s.Until.After(next.Since))
		}
		if s.Last == newestFirst[0].Last || slices.ContainsFunc(chain, continues) {
			chain = append(chain, s)
		}
	}
	return chain
}

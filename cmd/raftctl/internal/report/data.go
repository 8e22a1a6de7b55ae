package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
)

// describeData returns where a member keeps its state, and how far back a recovery from it can go. It returns "" if the
// member reports neither.
func describeData(s *remote.Status) string {
	var parts []string
	if store := s.Store; store != nil {
		text := health.Size(store.Bytes) + " on disk"
		if reads := store.CacheHits + store.CacheMisses; reads > 0 {
			text += fmt.Sprintf(", %d%% cache hits", 100*store.CacheHits/reads)
		}
		parts = append(parts, text)
	}
	state, entry := s.EarliestState, s.EarliestEntry
	if !state.IsZero() {
		parts = append(parts, "can go back to "+nextSecond(state))
	}
	if !entry.IsZero() && (state.IsZero() || entry.Before(state)) {
		parts = append(parts, "can continue any backup since "+nextSecond(entry))
	}
	return strings.Join(parts, "; ")
}

// describeLastBackup returns when the last scheduled backup was reported, and which members reach back to that time. It returns
// nothing if no member reports its reach, or none knows of a backup.
//
// A warning follows if none reaches back, unless none is meant to have an archive.
func describeLastBackup(members []*remote.Status) []string {
	var last time.Time
	for _, s := range members {
		if s.LastBackup.After(last) {
			last = s.LastBackup
		}
	}
	hasArchive := func(s *remote.Status) bool { return !s.ArchiveSince.IsZero() }
	reportsReach := func(s *remote.Status) bool {
		return hasArchive(s) || !s.EarliestState.IsZero() || !s.EarliestEntry.IsZero()
	}
	if last.IsZero() || !slices.ContainsFunc(members, reportsReach) {
		return nil
	}
	var ids []string
	for _, s := range members {
		if reachesBackTo(s, last) {
			ids = append(ids, string(s.ID))
		}
	}
	lines := []string{fmt.Sprintf("last scheduled backup: %s; members above that reach back to it: %s",
		last.UTC().Format(time.RFC3339), cmp.Or(strings.Join(ids, ", "), "none"))}
	if len(ids) == 0 && slices.ContainsFunc(members, hasArchive) {
		lines = append(lines, "warning: no member that answers reaches back to the last scheduled backup, so a mistake may not be "+
			"undone exactly: back up now, and then make room on the disks, or back up more often")
	}
	return lines
}

// reachesBackTo reports whether the member can recover every moment after a backup of the given time.
func reachesBackTo(s *remote.Status, backup time.Time) bool {
	// An empty member has at most the entry with the initial peers. It lacks none of its own entries, but all of the group's.
	if s.Log.First == 1 && s.Log.Last <= 1 {
		return false
	}
	if !s.ArchiveSince.IsZero() {
		return s.ArchiveSince.Unix() <= backup.Unix()
	}
	state, entry := s.EarliestState, s.EarliestEntry
	// The times are equal if the member has the group's whole log, whose first write may be later than the backup.
	if !state.IsZero() && (state.Equal(entry) || !state.After(backup)) {
		return true
	}
	return !entry.IsZero() && !entry.After(backup)
}

// nextSecond rounds up, so that "inspect state --before" accepts the result.
func nextSecond(t time.Time) string { return t.Add(time.Second).UTC().Format(time.RFC3339) }

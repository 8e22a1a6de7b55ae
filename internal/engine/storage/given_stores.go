package storage

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/engine/retention"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// This file checks the stores that the options of a standalone member give it, or have stopped giving it. The rules for a
// changed log are those of [datadir.StoreTracker].

// tracking is the state of those checks.
type tracking struct {
	*datadir.StoreTracker
	// log is the place of the member's log.
	log location.Place
	// loadedLast is the last entry that the log had at the start.
	loadedLast raft.LogID
	// isUnsettled is set while [datadir.StoreTracker.Settle] is due.
	isUnsettled bool
	// awaitsNewEntry is set until the position of the first durable entry after the start is recorded. Without that position, a
	// copy of the log from before the start would pass after a crash, or if the program never calls Stop.
	awaitsNewEntry bool

	// termBegun is the first end of the log that a status has shown in the term of the last entry. All later entries have that
	// term, which a status does not give for its durable index.
	termBegun raft.LogID
	// durable is the last entry that is known to be on disk, or zero. configuration is the one of that moment.
	durable       raft.LogID
	configuration *raft.Configuration
}

// CheckGiven warns of given stores that don't fit the options, and creates the directory if no store will. A standalone member
// calls it before it opens any store.
func (s *Stores) CheckGiven() {
	if s.Log != nil && s.Snapshots != nil && s.opts.Dir != "" {
		// The member can run without the directory, and whatever fails to write there logs a warning.
		_ = vfs.OS().MkdirAll(s.opts.Dir)
	}
	s.tracking = &tracking{StoreTracker: s.DataDir().TrackStores(datadir.Stores{Log: s.Log, Snapshots: s.Snapshots})}
	s.tracking.log = s.tracking.LogPlace()
	s.tracking.BeforeOpening()
	if datadir.IsMisnamed(s.Snapshots, s.DataDir().Member) {
		d := location.Of(s.Snapshots)
		s.env.Logger.Warn("raft: Options.Snapshots was opened for another cluster or group, so members with other stores can't "+
			"install its snapshots. Give snapshot.Options this member's Cluster and Group. That needs an empty store: take a "+
			"backup, and make a new group from it with Import",
			"cluster", s.opts.Cluster, "store_cluster", d.Cluster, "store_group", d.Group)
	}
	wanted := retention.Settings{
		IsRecoverable: s.opts.Typed != nil && !s.opts.Witness, ArchivesByDefault: s.opts.ArchivesByDefault,
		Snapshot: s.env.Tuned().Given.Snapshot,
	}
	if (s.Log != nil || s.Snapshots != nil) && wanted.Admission() != logarchive.AdmitNone {
		s.env.Logger.Warn("raft: this member keeps no archive of its log, because Options.Store or Options.Snapshots is set, so " +
			"a mistake can only be undone from a backup. To use another disk and keep the archive, leave out those options, and " +
			"make the directories log and snapshot in Options.Dir symbolic links or mount points")
	}
}

// CheckLog compares the loaded log with the log that the member had before. If the loaded log is empty, it may return an
// earlier log, and the member must then not found a group. It does nothing in a Host of many groups.
func (s *Stores) CheckLog(stored *logmanager.Stored) (*datadir.EarlierLog, error) {
	t := s.tracking
	if t == nil {
		return nil, nil
	}
	t.loadedLast = stored.Last
	if stored.Last.Term == 0 {
		return t.FindEarlierLog(s.Log), nil
	}
	if err := t.CheckSnapshots(s.Snapshots.All(), stored); err != nil {
		return nil, fmt.Errorf("raft: %w", err)
	}
	if err := t.CheckResumed(s.Log, stored.Last, lastConfiguration(stored, s.Snapshots)); err != nil {
		return nil, fmt.Errorf("raft: %w", err)
	}
	return nil, nil
}

// lastConfiguration returns the last configuration in the log, or else that of the newest snapshot.
func lastConfiguration(stored *logmanager.Stored, snapshots snapshot.Store) *raft.Configuration {
	if n := len(stored.Configurations); n > 0 {
		e := &stored.Configurations[n-1]
		// The core reports a configuration that can't be decoded.
		if c, err := raft.DecodeConfiguration(e.Index, e.Data); err == nil {
			return &c
		}
	}
	newest, _ := snapshots.Newest()
	return &newest.Configuration
}

// HasHadEntries reports whether a standalone member's directory shows that the member has had entries before this start.
func (s *Stores) HasHadEntries() bool { return s.tracking != nil && s.tracking.HasHadEntries() }

// RecordPlaces records in the member's directory which stores the start has accepted.
func (s *Stores) RecordPlaces() {
	if s.tracking != nil {
		s.tracking.Save()
		s.tracking.isUnsettled = s.tracking.IsNew()
		s.tracking.awaitsNewEntry = !s.tracking.IsNew()
	}
}

// NoteStatus records that a new log has superseded all others, once the group may depend on entries that only the new log
// has. It records the first new entry of any other log, and keeps the position for [Stores.RecordStop]. Only the event loop
// calls it. It does not wait for the disk.
func (s *Stores) NoteStatus(status *core.Status) {
	t, c := s.tracking, &status.Configuration
	if t == nil {
		return
	}
	if status.Last.Term != t.termBegun.Term {
		t.termBegun = status.Last
	}
	if status.Durable >= t.termBegun.Index {
		t.durable, t.configuration = raft.LogID{Term: t.termBegun.Term, Index: status.Durable}, c
	}
	if durable := t.durable; t.awaitsNewEntry && t.loadedLast.Less(durable) {
		t.awaitsNewEntry = false
		s.env.Go(func() { t.SavePosition(durable, c) })
	}
	if !t.isUnsettled {
		return
	}
	counts := c.Founded() && (!c.IsVoter(s.env.ID) || c.Counts(s.env.ID, status.Incarnation))
	if status.WasCurrent && counts && status.Last.Index > t.loadedLast.Index {
		t.isUnsettled = false
		s.env.Go(func() { t.Settle(status.Last, c) })
	}
}

// RecordStop records how far the log of a standalone member has got. Call it after the member's goroutines have ended. An
// entry that is not durable does not count, because an exact copy of the log may lack it, as after a full disk.
func (s *Stores) RecordStop() {
	if t := s.tracking; t != nil && t.durable.Term != 0 {
		t.SavePosition(t.durable, t.configuration)
	}
}

// SnapshotsHint returns the end of an instruction to empty the member's directory. It is empty unless the snapshots are
// elsewhere.
func (s *Stores) SnapshotsHint() string {
	if s.tracking == nil {
		return ""
	}
	if place, isOutside := s.tracking.SnapshotsOutside(); isOutside {
		return fmt.Sprintf(", delete the snapshots in %v (Options.Snapshots),", place)
	}
	return ""
}

// IsCustom reports whether the program has implemented or wrapped a snapshot store.
func IsCustom(store snapshot.Store) bool { return location.Of(store).Place.Kind == location.Custom }

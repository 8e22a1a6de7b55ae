package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Stopped is one group in the data directory of a stopped member or Host, opened for reading. No member can start in
// the directory until Close is called. The log includes its archived segments, so it may have holes between First and Last.
type Stopped struct {
	*Report
	// Parts has the ranges of the log between its holes, oldest first. It is empty if LogError is set.
	Parts []logarchive.Part
	// HasMovedAway is set if the log ends where the replica moved to another Host. The group has later entries there.
	HasMovedAway bool
	// formerCommitted is the commit index of a replica that has moved away, or 0.
	formerCommitted raft.Index

	// history has the entries before firstLive.
	history   *logarchive.History
	firstLive raft.Index
	log       logmanager.Store // nil if the log can't be opened
	snapshots *snapshot.Files

	// pieces, if set, replaces history and log; see [Join].
	pieces []piece
	// sharesLog is set if a [StoppedHost] closes the log.
	sharesLog bool
}

// OpenStopped opens one group in a data directory, read-only, and verifies all of its snapshots. The callback choose
// selects the group. Corruption is not returned as an error, but is described in the result's Report; see [Dir.Inspect].
func OpenStopped(
	dir string, choose func([]raft.GroupID) (raft.GroupID, error), logger *slog.Logger,
) (*Stopped, error) {
	return Dir{Path: dir, Logger: logger}.OpenStopped(choose)
}

// OpenStopped is like the function [OpenStopped], for a member whose stores may have been given.
func (d Dir) OpenStopped(choose func([]raft.GroupID) (raft.GroupID, error)) (*Stopped, error) {
	s := &Stopped{}
	open := s.openMember
	if IsHost(d.Path) {
		open = s.openHosted
	}
	d = d.inspected(true)
	if err := open(d, choose); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if s.LogError == nil && s.Places.Log.Kind == location.Bolt {
		s.addHistory(logarchive.NoHistory(s.Base))
	} else if s.LogError == nil {
		s.readHistory(d.Archive)
	}
	return s, nil
}

// addHistory puts the compacted entries that the files still have before the live log.
func (s *Stopped) addHistory(h *logarchive.History) {
	s.history, s.firstLive, s.Parts = h, s.First, slices.Clone(h.Parts)
	s.Parts[len(s.Parts)-1].Last = s.Last.Index
	s.Base, s.First = s.Parts[0].Base, s.Parts[0].Base.Index+1
	s.CoveredError = cmp.Or(s.CoveredError, h.Damage)
}

// PartAfter returns the part of the log that continues a snapshot or backup. The zero value stands for the empty state.
func (s *Stopped) PartAfter(state *raft.SnapshotMeta) (_ logarchive.Part, ok bool) {
	for _, p := range slices.Backward(s.Parts) {
		if message.Reaches(state, p.Base) {
			return p, state.Last.Index <= p.Last
		}
	}
	return logarchive.Part{}, false
}

func (s *Stopped) openMember(d Dir, choose func([]raft.GroupID) (raft.GroupID, error)) (err error) {
	// The history reads the archive later, and finds its damage.
	if s.Report, err = d.inspected(false).inspect(true); err != nil {
		return err
	}
	if s.Member.Group == "" {
		return errors.Join(errors.New("neither the log nor a snapshot names a group"), s.LogError)
	}
	if _, err := choose([]raft.GroupID{s.Member.Group}); err != nil {
		return err
	}
	d.Member, d.Places, d.Logger = s.Member, s.Places, nil // Inspect has already logged any problems
	if err := s.openSnapshots(d); err != nil || s.LogError != nil {
		return err
	}
	d.Covered = func(raft.GroupID) raft.Index { return s.newest().Last.Index }
	log, err := d.openStoredLog()
	if err != nil {
		return err
	}
	s.log = log
	// Refresh the report from the log. The directory was briefly unlocked after Inspect, so a member may have changed
	// it.
	return s.load(d, log)
}

func (s *Stopped) openHosted(d Dir, choose func([]raft.GroupID) (raft.GroupID, error)) error {
	groups, err := s.openSharedLog(&d)
	if err != nil {
		return err
	}
	group, err := choose(groups)
	if err != nil {
		return err
	}
	return s.openFolder(d, group)
}

// openSharedLog opens a Host's log, stores the Host's identity in d, and returns the Host's groups.
func (s *Stopped) openSharedLog(d *Dir) (groups []raft.GroupID, err error) {
	log, err := d.openShared()
	s.Report = &Report{LogError: err}
	if err == nil {
		s.log, groups = log, withMovedGroups(log.Groups(), d.Archive)
	} else if errors.Is(err, raft.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		groups, err = d.groupsWithSnapshots()
	}
	return groups, err
}

func (s *Stopped) openFolder(d Dir, group raft.GroupID) error {
	folder := d.folderOf(group)
	s.Member, folder.Logger = folder.Member, nil
	s.setFolder(folder)
	if err := s.readSnapshots(folder, true); err != nil {
		return err
	}
	if err := s.openSnapshots(folder); err != nil || s.LogError != nil {
		return err
	}
	return s.load(folder, s.log)
}

func (s *Stopped) openSnapshots(d Dir) (err error) {
	if d.Member.ID == "" {
		d.Member.ID = "unknown" // the store needs an id, but only to record it in new snapshots
	}
	s.snapshots, err = d.OpenSnapshots()
	return err
}

// OpenSnapshot opens a snapshot from s.Snapshots, identified by its last entry.
func (s *Stopped) OpenSnapshot(last raft.LogID) (snapshot.Reader, error) {
	return s.snapshots.Open(last)
}

// Entries calls visit for the entries from first to last, inclusive, and returns visit's first error. It skips holes, and
// all but the last no-op of a gap. The log must not end before last.
func (s *Stopped) Entries(first, last raft.Index, visit func(*raft.Entry) error) error {
	if first > last {
		return nil
	}
	if s.LogError != nil {
		return s.LogError
	}
	if s.pieces != nil {
		return s.joinedEntries(first, last, visit)
	}
	if err := s.history.Entries(first, last, visit); err != nil {
		return err
	}
	return visitEntries(s.log, s.Member.Group, max(first, s.firstLive), last, visit)
}

// Count returns how many entries [Stopped.Entries] visits.
func (s *Stopped) Count(first, last raft.Index) int64 {
	if s.LogError != nil {
		return 0
	}
	if s.pieces != nil {
		return s.joinedCount(first, last)
	}
	return s.history.Count(first, last) + int64(last+1-min(max(first, s.firstLive), last+1))
}

// Committed returns a lower bound for the commit index, which is not stored on disk. The bound is normally the last
// index of the newest snapshot. If the member is the only voter, it is the last index of the log, because no other
// leader can overwrite those entries.
func (s *Stopped) Committed() raft.Index {
	if c := &s.Configuration; !c.Joint() && len(c.Voters) == 1 && c.Voters[0].ID == s.Member.ID {
		return s.Last.Index
	}
	return max(s.newest().Last.Index, s.formerCommitted)
}

// Close releases the directory.
func (s *Stopped) Close() (err error) {
	if s.snapshots != nil {
		err = s.snapshots.Close()
	}
	if s.log != nil && !s.sharesLog {
		err = errors.Join(err, s.log.Close())
	}
	return err
}

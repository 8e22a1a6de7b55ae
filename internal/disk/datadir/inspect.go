package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// Report describes the data directory of a stopped member.
type Report struct {
	Member transport.Member // the fields that can't be read are empty
	// Places says where the log and the snapshots were read.
	Places Places
	// IsRecorded is set if the directory has a record of those places. Otherwise, data that seems missing may be in a store
	// of the program's own.
	IsRecorded bool
	// LogError is why the member can't start with this log, or nil. If [CantOpenLog] is true for the error, the log may be
	// intact, and only this program has failed to read it. With any error, HardState, First, Last and Configuration are zero.
	LogError error
	// CoveredError describes log corruption that does not prevent a start, because an intact snapshot covers the
	// corrupt entries.
	CoveredError error
	// ArchiveErrors has one error for each damaged file in the archive of the log, which only a recovery needs.
	ArchiveErrors []error

	HardState     raft.HardState
	First         raft.Index // the oldest entry in the log; Last.Index+1 if the log is empty
	Base          raft.LogID // the entry before First
	Last          raft.LogID // the last entry, of the log or the newest snapshot
	Configuration raft.Configuration
	// LastLed is Last without the forced recoveries that have found no leader.
	LastLed raft.LogID
	// LedUnder is the term of the last forced recovery up to LastLed, or 0.
	LedUnder raft.Term

	Snapshots      []raft.SnapshotMeta // the undamaged snapshots, newest first
	SnapshotErrors []error             // one for each damaged snapshot
	DamagedEnds    []raft.LogID        // the last entries of the damaged snapshots
	// ForeignError is not nil if the snapshots are from another group than the log. The member then does not start, and the
	// fields that describe the log may describe the newest snapshot instead.
	ForeignError error
	// LacksState is set if no undamaged snapshot covers the compacted entries. Only other members have that part of the
	// state.
	LacksState bool
	// StateDir is the directory in which the member keeps the Maps of package typed, or "" if there is none. Only the
	// member's own program can read that directory.
	StateDir string
	// Folder has the member's snapshots and states. It is the data directory itself, or a subdirectory of a Host's.
	Folder string
}

func (r *Report) setFolder(d Dir) {
	r.Folder = d.Path
	if d.HasState() {
		r.StateDir = d.StatePath()
	}
}

// Inspect reads the data directory of a member, and changes nothing. It verifies the whole log. It verifies the
// snapshots until it finds an intact one, or every snapshot and the archive of the log if the parameter all is true.
// The logger of d gets the lines that a member would log at startup.
//
// Corruption is described in the Report, and is not an error. Inspect returns an error if it can't produce a report,
// for instance because the directory is in use or has no member's data.
func (d Dir) Inspect(all bool) (*Report, error) { return d.inspected(all).inspect(all) }

// inspected returns a read-only Dir, which includes the archive of the log if withArchive is set.
func (d Dir) inspected(withArchive bool) Dir {
	d.ReadOnly, d.Archive = true, nil
	if withArchive {
		d.Archive = logarchive.ForReading()
	}
	return d
}

func (d Dir) inspect(allSnapshots bool) (*Report, error) {
	r := &Report{}
	r.setFolder(d)
	_, err := d.loadStores()
	r.IsRecorded = err == nil
	switch unlocated := d.locate(); {
	case unlocated == nil:
		r.LogError = d.identify()
	case unlocated.Snapshots.Kind == "":
		r.LogError = unlocated
	default:
		return nil, unlocated
	}
	r.Places = d.Places
	if err := r.LogError; isMissing(err) {
		if _, none := os.Stat(d.snapshotPath()); none != nil {
			return nil, fmt.Errorf("%w: %s is not the data directory of a member: it has no log", fs.ErrNotExist, d.Path)
		}
	} else if err != nil && !errors.Is(err, raft.ErrCorrupt) && !CantOpenLog(err) {
		return nil, err
	}
	// If the group's ID could not be read from the log, try to read it from a snapshot.
	if d.Member.Group == "" {
		cluster, group, err := snapshot.OwnerOf(d.snapshotPath())
		if err == nil {
			d.Member.Cluster, d.Member.Group = cluster, group
		}
	}
	r.Member = d.Member
	if d.Member.Group != "" {
		if err := r.readSnapshots(d, allSnapshots); err != nil {
			return nil, err
		}
	}
	// Only the default log can skip damage that a snapshot covers.
	if r.Member.ID == "" || (r.LogError != nil && d.hasBoltLog()) {
		return r, nil
	}
	return r, r.readLog(d)
}

// identify sets d.Member to the owner of the directory, and returns the first damage that it finds in the log.
func (d *Dir) identify() (err error) {
	if d.Member.Cluster, d.Member.ID, err = d.ownLogOwner(); err != nil {
		return err
	}
	return d.scanLog(func(r *logmanager.Record) error {
		if d.Member.Group == "" {
			d.Member.Group = r.Group
		}
		return nil
	})
}

func (r *Report) readSnapshots(d Dir, all bool) (err error) {
	if d.Member.ID == "" {
		d.Member.ID = "unknown" // the store needs an id, but only to record it in new snapshots
	}
	d.Logger = nil // the problems go into the report instead
	s, err := d.OpenSnapshots()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	r.SnapshotErrors = s.Problems()
	for _, problem := range r.SnapshotErrors {
		if damage, ok := problem.(interface{ SnapshotID() raft.LogID }); ok {
			r.DamagedEnds = append(r.DamagedEnds, damage.SnapshotID())
		}
	}
	for _, meta := range s.All() {
		if all || len(r.Snapshots) == 0 {
			if err := s.Verify(meta.Last); err != nil {
				r.SnapshotErrors, r.DamagedEnds = append(r.SnapshotErrors, err), append(r.DamagedEnds, meta.Last)
				continue
			}
		}
		r.Snapshots = append(r.Snapshots, meta)
	}
	return nil
}

func (r *Report) newest() raft.SnapshotMeta {
	if len(r.Snapshots) == 0 {
		return raft.SnapshotMeta{}
	}
	return r.Snapshots[0]
}

// Witness reports whether the member is a witness, or was one when it was removed.
func (r *Report) Witness() bool {
	if p, member := r.Configuration.Peer(r.Member.ID); member {
		return p.Priority == raft.Witness
	}
	return slices.ContainsFunc(r.Snapshots, func(s raft.SnapshotMeta) bool {
		return s.Mark && s.Configuration.IsWitness(r.Member.ID)
	})
}

func (r *Report) readLog(d Dir) (err error) {
	d.Covered = func(raft.GroupID) raft.Index {
		// Never let a witness skip corrupt entries. Its snapshots contain no state, so other members may need its whole
		// log.
		if r.Witness() {
			return 0
		}
		return r.newest().Last.Index
	}
	store, err := d.openStoredLog()
	if errors.Is(err, raft.ErrCorrupt) {
		r.LogError = err
		return nil
	}
	if err != nil {
		return err
	}
	r.CoveredError, r.LogError = r.LogError, nil
	defer func() { err = errors.Join(err, store.Close()) }()
	d.Member.Group, err = d.onlyGroup(store)
	if isMissing(err) && len(r.Snapshots) > 0 {
		r.LogError = err
		return nil
	}
	if err != nil {
		return err
	}
	r.Member, r.ArchiveErrors = d.Member, d.Archive.Verify()
	return r.load(d, store)
}

// load fills in the fields of the report that come from the log.
func (r *Report) load(d Dir, store logmanager.Store) error {
	stored, err := store.Load(r.Member.Group)
	if errors.Is(err, raft.ErrCorrupt) {
		r.LogError = err
		return nil
	}
	if err != nil {
		return err
	}
	r.ForeignError = d.checkSnapshotsAreOwn(r.Snapshots, &stored)
	newest := r.newest()
	if !message.Reaches(&newest, stored.Base) {
		r.LacksState = true
		// No intact snapshot covers the compacted entries. Pretend that one does, so that the remaining log can still
		// be loaded for the report.
		newest = raft.SnapshotMeta{Last: stored.Base}
	}
	tail, err := logmanager.New(stored, newest, 0)
	if err != nil {
		r.LogError = err
		return nil
	}
	r.HardState, r.Configuration = tail.HardState(), tail.Configuration().Clone()
	r.First, r.Last, r.LastLed = tail.First(), tail.Last(), raftlog.LastLed(tail)
	r.LedUnder = tail.ConfigurationAt(r.LastLed.Index).Recovery.Term
	r.Base.Index = r.First - 1
	r.Base.Term, _ = tail.TermAt(r.Base.Index)
	return nil
}

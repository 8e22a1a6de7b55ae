package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// This file implements --base: it finds and loads the backup to which a member's log is applied.

// replayFromOlderBackup returns the state from which --base leads to the given entry.
func (r *request) replayFromOlderBackup(d *datadir.Stopped, last raft.Index) (*replay, error) {
	if d.LogError != nil {
		return nil, d.LogError
	}
	if info, err := os.Stat(r.base); err == nil && info.IsDir() && !backupfile.IsUnpacked(r.base) {
		return r.replayFromBestBackup(d, last)
	}
	p, err := r.replayFromBackup(d, r.base, last)
	switch {
	case err == nil:
		return p, nil
	case r.needsNoBackup(d, last):
		return nil, fmt.Errorf("--base %s: %w. But this member needs no backup for that state: leave --base out", r.base, err)
	}
	return nil, fmt.Errorf("--base %s: %w", r.base, err)
}

func (r *request) needsNoBackup(d *datadir.Stopped, last raft.Index) bool {
	return !d.Witness() && slices.ContainsFunc(r.allStarts(d), func(s startPoint) bool { return s.leadsTo(last) })
}

// noBackupServes is the error if the log continues no backup in the directory of --base.
type noBackupServes struct{ error }

// shownRejections is for how many files an error says why they don't serve.
const shownRejections = 3

// replayFromBestBackup loads the newest backup in the directory r.base that leads to the given entry. If there is none, it
// uses a state of the member itself.
func (r *request) replayFromBestBackup(d *datadir.Stopped, last raft.Index) (*replay, error) {
	moment := time.Now()
	if next, err := entryAt(d, last+1); err == nil && !next.Time.IsZero() {
		moment = next.Time
	}
	files, err := r.backupsAround(moment)
	if err != nil {
		return nil, fmt.Errorf("--base: %w", err)
	}
	var reasons []string
	for _, file := range files {
		p, err := r.replayFromBackup(d, file, last)
		switch {
		case err == nil:
			r.detail("the base is %s, which ends with entry %d", file, p.start.Last.Index)
			return p, nil
		case r.ctx.Err() != nil:
			return nil, err
		case errors.Is(err, raft.ErrCorrupt):
			r.note("warning: skipping %s: %v", file, err)
		}
		reasons = append(reasons, fmt.Sprintf("\n%s: %v", filepath.Base(file), err))
	}
	r.openStored(d)
	if !r.needsNoBackup(d, last) {
		return nil, noBackupServes{fmt.Errorf("--base %s: none of its %d backups leads to entry %d. %s", r.base, len(files), last,
			cmp.Or(strings.Join(reasons[:min(len(reasons), shownRejections)], ""), r.available(d)))}
	}
	r.detail("no backup in %s leads to entry %d, but the member needs none", r.base, last)
	r.base = ""
	return r.replayFromOwnState(d, last)
}

// backupsAround lists the backups in the directory r.base: first those from before a moment, newest first, and then the
// later ones, oldest first. A later one may serve if a clock was wrong. The times come from the headers, because a copy may
// have another name and date.
func (r *request) backupsAround(moment time.Time) ([]string, error) {
	entries, err := os.ReadDir(r.base)
	var earlier, later []string
	times := map[string]time.Time{}
	for _, e := range entries {
		file := filepath.Join(r.base, e.Name())
		// This skips lost+found, and the lock and unfinished files of raftctl.
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || e.Name() == ".lock" || strings.HasSuffix(file, ".part") {
			continue
		}
		taken, err := timeOfBackup(file)
		times[file] = taken
		switch {
		case err != nil:
			r.note("warning: skipping %s: %v", file, err)
		case taken.After(moment):
			later = append(later, file)
		default:
			earlier = append(earlier, file)
		}
	}
	slices.SortStableFunc(earlier, func(a, b string) int { return times[b].Compare(times[a]) })
	slices.SortStableFunc(later, func(a, b string) int { return times[a].Compare(times[b]) })
	return append(earlier, later...), err
}

func timeOfBackup(file string) (time.Time, error) {
	f, err := os.Open(file)
	if err != nil {
		return time.Time{}, errors.Unwrap(err)
	}
	defer f.Close()
	b, archive, err := backupfile.OpenEither(f)
	if err != nil {
		return time.Time{}, err
	}
	if archive == nil {
		return b.Time, nil
	}
	archive.Close()
	return archive.Time, nil
}

// replayFromBackup returns the state in a backup. It fails unless the member's log continues that backup up to the given
// entry. The header shows that, so a backup that does not serve is not loaded.
func (r *request) replayFromBackup(d *datadir.Stopped, file string, last raft.Index) (p *replay, err error) {
	_, err = r.eachHeader(file, false, func(b *backupfile.Backup, original io.ReaderAt) error {
		imported, err := asImported(d, b)
		if err != nil {
			return err
		}
		if imported != nil {
			b, original = imported, nil
		}
		switch {
		// An import may have renamed the group. But the groups of a Host can agree in all that an import's origin covers, so
		// only the operator may choose a backup with another name.
		case imported != nil && file == r.base:
		case b.Group != d.Member.Group && !hasName(d.Member.Group, string(b.Group)):
			return fmt.Errorf("%w: it is a backup of group %s", raft.ErrWrongCluster, b.Group)
		case imported == nil && b.Cluster != d.Member.Cluster:
			return fmt.Errorf("%w: it is a backup of cluster %q", raft.ErrWrongCluster, b.Cluster)
		}
		if err := r.checkContinues(d, b.Meta, last); err != nil {
			return err
		}
		return r.useBackup(b, original, func(staged snapshot.Staged, _ raft.GroupID) (err error) {
			if p, err = r.replayFrom(d, startPoint{}, last); err != nil {
				return err
			}
			return p.load(staged)
		})
	})
	if err != nil && p != nil {
		p.close()
	}
	return p, err
}

// asImported returns b with the changes that an import has made to it, or nil if the member's group was not imported from
// b. The first entry of an imported group has an origin that is derived from the backup.
func asImported(d *datadir.Stopped, b *backupfile.Backup) (*backupfile.Backup, error) {
	var first raft.Configuration
	err := d.Entries(b.Last+1, min(b.Last+1, d.Last.Index), func(e *raft.Entry) (err error) {
		if e.Kind == raft.EntryConfiguration {
			first, err = raft.DecodeConfiguration(e.Index, e.Data)
		}
		return err
	})
	if err != nil || first.Origin == 0 {
		return nil, err
	}
	peers := raft.Configuration{Voters: first.Voters, Learners: first.Learners}
	var content io.Reader = b
	own := message.Imported(peers, b.Meta)
	if held := message.ImportedHeld(peers, b.Meta); held.Origin == first.Origin {
		own = held
		content, err = snapshot.HoldExport(b)
	}
	if err != nil || own.Origin != first.Origin {
		return nil, err
	}
	if content, err = snapshot.ReconfigureExport(content, func(raft.SnapshotMeta) raft.Configuration { return own }); err != nil {
		return nil, err
	}
	return backupfile.Open(content)
}

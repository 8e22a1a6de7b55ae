package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

func (r *request) inspectDirectory() error {
	logger := slog.New(slog.NewTextHandler(r.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	d, err := datadir.OpenStopped(r.path, r.chooseGroup, logger.With("changed", "nothing, this is what a start would do"))
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf(`%w; stop that member first, or inspect the file that "raftctl backup" writes`, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; run this as the user that runs the member", err)
	case err != nil:
		return err
	}
	defer d.Close()
	for _, damage := range append(slices.Clone(d.SnapshotErrors), d.CoveredError) {
		if damage != nil {
			r.note("warning: the directory has damage: %v", damage)
		}
	}
	if slices.Contains(d.Configuration.Verification.Diverged, d.Member.ID) {
		r.note("warning: the state of member %s was found to differ from that of the majority", d.Member.ID)
	}
	if r.verb == "log" {
		return r.printLog(d)
	}
	return r.printDirectory(d)
}

// lastEntry returns the last entry to apply or to print.
func (r *request) lastEntry(d *datadir.Stopped) raft.Index {
	if r.before != 0 && (r.before <= d.Last.Index || d.LogError != nil) {
		return r.before - 1
	}
	return d.Last.Index
}

// starts returns the points from which the log can be replayed, oldest first. Each is the ID of a snapshot's last
// entry, or zero for a replay from the empty state.
func starts(d *datadir.Stopped) (all []raft.LogID) {
	if d.First == 1 {
		all = append(all, raft.LogID{})
	}
	for _, s := range slices.Backward(d.Snapshots) {
		if !s.Mark && s.Last.Index+1 >= d.First {
			all = append(all, s.Last)
		}
	}
	return all
}

// startFor picks the newest snapshot from which the log can be replayed up to the given index. It returns the ID of the
// snapshot's last entry, or zero to replay from the empty state.
func startFor(d *datadir.Stopped, last raft.Index) (raft.LogID, error) {
	for _, s := range d.Snapshots {
		if s.Last.Index == last && !s.Mark {
			// This snapshot ends exactly at the requested index, so the log is not needed.
			return s.Last, nil
		}
	}
	if d.LogError != nil {
		if len(d.Snapshots) > 0 {
			return raft.LogID{}, fmt.Errorf("%w; for the state of the newest snapshot, use --before %d", d.LogError,
				d.Snapshots[0].Last.Index+1)
		}
		return raft.LogID{}, d.LogError
	}
	all := starts(d)
	for _, start := range slices.Backward(all) {
		if start.Index <= last {
			return start, nil
		}
	}
	if len(all) == 0 {
		return raft.LogID{}, fmt.Errorf("%w: the log begins with entry %d, and no intact snapshot has the state before "+
			"that; inspect another member", raft.ErrCorrupt, d.First)
	}
	return raft.LogID{}, fmt.Errorf("%w: the oldest state that it still has is the one before entry %d; inspect another "+
		"member, or an older backup", raft.ErrCompacted, all[0].Index+1)
}

func (r *request) printDirectory(d *datadir.Stopped) error {
	if d.Witness() {
		return fmt.Errorf(`member %s is a witness, which has no state: inspect a full member, or use "inspect log"`,
			d.Member.ID)
	}
	if d.LogError == nil && r.before > d.Last.Index+1 {
		return fmt.Errorf("its log ends with entry %d, so it does not have the state before entry %d", d.Last.Index,
			r.before)
	}
	last := r.lastEntry(d)
	start, err := startFor(d, last)
	if err != nil {
		return err
	}
	p, err := r.replayFrom(d, start)
	if err != nil {
		return err
	}
	err = d.Entries(start.Index+1, last, func(e *raft.Entry) error {
		_, err := p.apply(e)
		if err == nil && bridge.MachineOf(p.machine).Ended() {
			err = fmt.Errorf("entry %d deletes the group", e.Index)
		}
		if err != nil {
			return fmt.Errorf("%w; for the state before that entry, use --before %d", err, e.Index)
		}
		return r.ctx.Err()
	})
	if err != nil {
		return err
	}
	r.note("the state of group %s on member %s after entry %d", d.Member.Group, d.Member.ID, last)
	if proven := d.Committed(); proven < last {
		r.note("the directory can't prove that entries %d to %d are committed: the group may have replaced the last of "+
			"them, and may have later ones. To leave them out, use --before %[1]d", proven+1, last)
	}
	return p.printState()
}

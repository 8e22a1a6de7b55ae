package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

func (r *request) inspectDirectory() error {
	d, err := datadir.OpenStopped(r.path, r.chooseGroup, r.openingLogger())
	if err != nil {
		return explainOpening(err)
	}
	defer d.Close()
	if listed := r.listIn(r.path); r.group == "" && listed != nil && len(listed.groups) > 1 {
		r.note("warning: this is only one of the cluster's %d groups: for all, add the directories of the other processes", len(listed.groups))
	}
	return r.inspectStopped(d)
}

func (r *request) openingLogger() *slog.Logger {
	logger := slog.New(slog.NewTextHandler(r.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return logger.With("changed", "nothing, this is what a start would do")
}

func explainOpening(err error) error {
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf(`%w; stop that member first, or inspect the file that "raftctl backup" writes`, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; run this as the user that runs the member", err)
	}
	return err
}

func (r *request) inspectStopped(d *datadir.Stopped) error {
	for _, damage := range append(slices.Clone(d.SnapshotErrors), d.CoveredError) {
		if damage != nil {
			r.note("warning: the directory has damage: %v", damage)
		}
	}
	if slices.Contains(d.Configuration.Verification.Diverged, d.Member.ID) {
		r.note("warning: the state of member %s was found to differ from that of the majority", d.Member.ID)
	}
	if err := r.resolveTimes(d); err != nil {
		return err
	}
	if err := r.checkSpan(d); err != nil {
		return err
	}
	if r.Machine != nil && !r.noReplay && r.State != nil {
		r.stored.earlier = r.earlierStarts(d)
	}
	if r.Machine != nil && !r.noReplay && r.base == "" {
		r.openStored(d)
	}
	if r.verb == "log" {
		return r.printLog(d)
	}
	return r.printDirectory(d)
}

// lastEntry returns the last entry to apply or to print.
func (r *request) lastEntry(d *datadir.Stopped) raft.Index {
	if r.before.index != 0 && (r.before.index <= d.Last.Index || d.LogError != nil) {
		return r.before.index - 1
	}
	return d.Last.Index
}

// committed returns the last entry that the directory proves to be committed.
func (r *request) committed(d *datadir.Stopped) raft.Index {
	if stored, ok := r.storedStart(d); ok && !stored.isolated {
		return max(d.Committed(), stored.index)
	}
	return d.Committed()
}

// provenAt lowers the result of [request.committed] if entry i precedes a hole. The member may have had entries there that the
// group replaced, and later snapshots prove nothing about them.
func provenAt(d *datadir.Stopped, i, committed raft.Index) raft.Index {
	for _, p := range d.Parts {
		if p.Base.Index <= i && i <= p.Last && p.Last < d.Last.Index {
			return max(p.Committed, p.Base.Index)
		}
	}
	return committed
}

func checkIsNew(backup string) error {
	if _, err := os.Lstat(backup); err == nil && backup != "-" {
		return fmt.Errorf("%s exists already: name a new file for --backup", backup)
	}
	return nil
}

// printDirectory prints the member's state, or writes it as a backup.
func (r *request) printDirectory(d *datadir.Stopped) error {
	if err := checkIsNew(r.backup); err != nil {
		return err
	}
	if d.Witness() && r.base == "" {
		return fmt.Errorf(`member %s is a witness, which has no state: inspect a full member, or use "inspect log"`,
			d.Member.ID)
	}
	last := r.lastEntry(d)
	stored, hasStored := r.storedStart(d)
	switch {
	case hasStored && r.before.index == stored.index+1:
		last = stored.index
	case d.LogError != nil:
	case hasStored && r.before.index == 0 && stored.index > last:
		return fmt.Errorf("%w: the log ends with entry %d, but the state on disk has entry %d, so a part of the directory was "+
			"lost or replaced. For the state on disk, use --before %d; for that of the log, use --before %d", raft.ErrLostLog,
			last, stored.index, stored.index+1, last+1)
	case r.before.index > d.Last.Index+1:
		return fmt.Errorf("its log ends with entry %d, so it does not have the state before entry %d", d.Last.Index,
			r.before.index)
	}
	p, err := r.replayTo(d, last)
	if err != nil {
		return err
	}
	r.detail("the state of group %s on member %s after entry %d", d.Member.Group, d.Member.ID, last)
	switch proven := max(provenAt(d, last, r.committed(d)), p.start.Last.Index); {
	case proven >= last:
	// The member has since caught up, so the operator has no other reason to distrust its log.
	case len(d.Parts) > 1 && last < d.Parts[len(d.Parts)-1].Base.Index:
		r.note("warning: the directory can't prove that entries %d to %d are committed, because a hole follows them. This "+
			`state may have commands that the group has replaced: check that "inspect log" shows the same term for entry %[2]d `+
			"on another member", proven+1, last)
	// Don't advise leaving the entries out: in a recovery, that would lose acknowledged writes.
	case (r.backup != "" || r.useState != nil) && last < d.Last.Index:
		r.detail("if entry %d has taken effect, then all entries in this state are committed", last+1)
	default:
		r.detail("the directory can't prove that entries %d to %d are committed: the group may have replaced the last of "+
			"them, and may have later ones. To leave them out, use --before %[1]d", proven+1, last)
	}
	if r.backup != "" {
		return p.writeBackup(d)
	}
	if p.isDamaged {
		return p.printSoundRecords()
	}
	return p.printState()
}

// replayTo returns the member's state after the given entry.
func (r *request) replayTo(d *datadir.Stopped, last raft.Index) (p *replay, err error) {
	if r.base != "" {
		p, err = r.replayFromOlderBackup(d, last)
	} else {
		p, err = r.replayFromOwnState(d, last)
	}
	if errors.Is(err, errStartTooNew) {
		return r.replayTo(d, last)
	}
	if err != nil {
		return nil, err
	}
	// The log's first entry is not always the first from the requested time on: earlier ones may be compacted.
	if t := r.before.time; !t.IsZero() && !p.start.Time.Before(t) {
		return nil, fmt.Errorf("%w: the state after entry %d is already of %s. %s", raft.ErrCompacted, p.start.Last.Index,
			formatTime(p.start.Time), r.available(d))
	}
	// A wrong year or zone would otherwise give the empty state, and its restore would delete everything.
	if r.before.precedesLog && p.start.Time.IsZero() {
		return nil, fmt.Errorf(`the group had no state before %s: check the time and its zone, which "inspect log" `+
			"shows for each entry", formatTime(r.before.time))
	}
	progress := r.beginReplay(d.Count(p.start.Last.Index+1, last))
	check := p.checkInPlaceOfSnapshot(d, last)
	return p, d.Entries(p.start.Last.Index+1, last, func(e *raft.Entry) error {
		progress.done.Add(1)
		_, err := p.apply(e)
		if err == nil {
			err = check(e)
		}
		if err == nil && bridge.MachineOf(p.machine).Ended() {
			err = fmt.Errorf("entry %d deletes the group", e.Index)
		}
		if err != nil {
			return fmt.Errorf("%w; %s", err, r.adviceAfter(d, err, e.Index, last))
		}
		return r.ctx.Err()
	})
}

// replayFromOwnState returns the newest state in the member's directory that leads to the given entry.
func (r *request) replayFromOwnState(d *datadir.Stopped, last raft.Index) (*replay, error) {
	start, err := r.startFor(d, last)
	if err != nil {
		return nil, err
	}
	return r.replayFrom(d, start, last)
}

// adviceAfter says how to go on after a replay up to the entry last has failed at the entry failed.
func (r *request) adviceAfter(d *datadir.Stopped, err error, failed, last raft.Index) string {
	stopEarlier := fmt.Sprintf("for the state before that entry, use --before %d", failed)
	startLater := fmt.Sprintf("give --base a later backup, of entry %d or later", failed)
	isLater := func(s startPoint) bool { return s.index >= failed && s.leadsTo(last) }
	if r.base != "" && !d.Witness() && slices.ContainsFunc(r.allStarts(d), isLater) {
		startLater = "leave --base out"
	}
	// The program may have dropped or changed a command since the group applied the entry. An earlier --before would then
	// undo all good writes since that entry.
	_, isPanic := errors.AsType[*apply.Panic](err)
	switch {
	case errors.Is(err, raft.ErrFormat):
		return "to get past that entry, run inspect with the program that has applied it, or " + startLater
	case isPanic && r.base != "":
		return fmt.Sprintf("if the group has applied that entry, run inspect with the program of that time, or %s; otherwise, %s",
			startLater, stopEarlier)
	}
	return stopEarlier
}

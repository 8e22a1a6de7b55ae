package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/raft"
)

// This file repeats a request for all groups. Only one group's state is loaded at a time.

// allGroups is what the parts of a request for all groups share.
type allGroups struct {
	// extents caches where the groups are in each archive. A value is nil if the file must be read from its start.
	extents map[string]map[raft.GroupID]backupfile.Extent
	// other is the table of contents of the archive that --minus names, or nil.
	other *backupfile.Contents
	// counts has the numbers of the records that --minus has printed.
	counts map[presence]int
	// minus is the value of --minus, unless that is a file.
	minus point
	// reached is the later of the times of --before and --minus from which on some group has an entry, or zero.
	reached time.Time
	// unproven has the groups for which the logs of most voters are missing.
	unproven map[raft.GroupID]bool
	// handled and failed are sorted. A group that did not exist at the requested time is in neither.
	handled, failed []raft.GroupID
	// firstFailure is the error of failed[0].
	firstFailure error
}

var errCreatedLater = errors.New("the group was created after that time")

// mayTakeAllGroups reports whether the output has a form for many groups. The standard input can't be read once for each.
func (a *arguments) mayTakeAllGroups() bool {
	return a.group == "" && (a.verb == "log" || a.backup != "" || a.minus != "") && a.path != "-" && a.base != "-" && a.minus != "-"
}

func (r *request) newAllGroups() (all *allGroups, err error) {
	all = &allGroups{
		extents: map[string]map[raft.GroupID]backupfile.Extent{}, counts: map[presence]int{},
		unproven: map[raft.GroupID]bool{},
	}
	if r.minus != "" && all.minus.set(r.minus) != nil {
		if all.other, err = contentsOf(r.minus); err != nil {
			return nil, fmt.Errorf("--minus %s: %w", r.minus, err)
		}
	}
	for _, p := range []point{r.from, r.before, all.minus} {
		if p.index != 0 && p.time.IsZero() {
			return nil, fmt.Errorf("each group counts its own entries: give a time in place of %d, or %w", p.index, errManyGroups)
		}
	}
	return all, nil
}

// isAbsentFromOther reports whether a group did not exist when the archive of --minus was taken.
func (all *allGroups) isAbsentFromOther(name string) bool {
	return !slices.Contains(all.other.Groups, raft.GroupID(name)) && !slices.Contains(all.other.Missing, raft.GroupID(name))
}

// runArchive compares all groups of an archive.
func (r *request) runArchive() error {
	contents, err := contentsOf(r.path)
	if err != nil {
		return err
	}
	names := slices.Sorted(slices.Values(slices.Concat(contents.Groups, contents.Missing)))
	return r.runAll(contents.Cluster, names, (*request).runGroup)
}

// runAll calls run with a request for each of the sorted names. A failure of one group does not stop the others.
func (r *request) runAll(cluster string, names []raft.GroupID, run func(part *request) error) error {
	all, err := r.newAllGroups()
	if err != nil {
		return err
	}
	var archive *newArchive
	if r.backup != "" {
		if archive, err = r.beginArchive(cluster); err != nil {
			return err
		}
	}
	for i, name := range names {
		r.note("group %d of %d: %s", i+1, len(names), name)
		part, end := r.fork()
		part.all, part.group = all, string(name)
		if archive != nil {
			part.backup = archive.fileOf(name)
		}
		err := run(part)
		end()
		if fatal := cmp.Or(r.ctx.Err(), r.out.Flush()); fatal != nil {
			return fatal
		}
		part.recordOutcome(err)
	}
	if err := r.checkOutcomes(all); err != nil {
		return err
	}
	if r.minus != "" {
		r.noteCounts(all.counts)
	}
	if archive != nil {
		return archive.finish(all)
	}
	return all.incomplete("the output")
}

func (r *request) recordOutcome(err error) {
	switch all := r.all; {
	case err == nil:
		all.handled = append(all.handled, raft.GroupID(r.group))
	case errors.Is(err, errCreatedLater):
		r.note("left out, because %v", err)
	default:
		r.note("failed: %v", err)
		all.failed, all.firstFailure = append(all.failed, raft.GroupID(r.group)), cmp.Or(all.firstFailure, err)
	}
}

// checkOutcomes returns an error if no group has a result, or if the time of --before is evidently wrong.
func (r *request) checkOutcomes(all *allGroups) error {
	hasTime := r.verb == "state" && !r.before.time.IsZero()
	switch {
	case len(all.handled) == 0 && len(all.failed) > 0:
		return all.incomplete("the output")
	case len(all.handled) == 0 && hasTime:
		return fmt.Errorf("no group existed before %s: check the time and its zone", formatTime(r.before.time))
	case len(all.handled) == 0:
		return errors.New("it has no groups")
	case hasTime && all.reached.Before(r.before.time):
		return fmt.Errorf("all logs end before %s: check the time and its zone, or leave --before out", formatTime(r.before.time))
	case all.reached.Before(all.minus.time):
		r.note("warning: all logs end before %s, so the other state is their latest one. If the cluster had later writes, "+
			"check the time and its zone, and when the directories were copied", formatTime(all.minus.time))
	}
	if len(all.unproven) > 0 {
		r.note("warning: the directories of most voters of %s are missing. Those groups may have later entries, and may have "+
			"replaced the last ones here", some(slices.Sorted(maps.Keys(all.unproven))))
	}
	return nil
}

// incomplete returns nil unless a group has failed.
func (all *allGroups) incomplete(what string) error {
	if len(all.failed) == 0 {
		return nil
	}
	return fmt.Errorf("%s lacks %d of %d groups, %s. Group %s: %w", what, len(all.failed), len(all.failed)+len(all.handled),
		some(all.failed), all.failed[0], all.firstFailure)
}

// checkSpan checks that the log covers the request. It is stricter for all groups, which an operator can't check by eye.
func (r *request) checkSpan(d *datadir.Stopped) error {
	usesWholeLog := r.lastEntry(d) == d.Last.Index
	if usesWholeLog && d.HasMovedAway {
		moved := fmt.Errorf("the log ends with entry %d, after which the replica moved away: add the directories of the processes "+
			"that have the group now", d.Last.Index)
		namesEntry := r.before.index != 0 && r.before.time.IsZero()
		if r.verb == "state" && !namesEntry {
			return moved
		}
		r.note("warning: %v", moved)
	}
	if r.all == nil {
		return nil
	}
	switch {
	case r.verb == "log":
		if r.from.precedesLog && d.First > 1 {
			r.note("warning: the log begins after that time, with entry %d", d.First)
		}
	case r.before.precedesLog && d.First == 1 && r.before.index <= d.Parts[0].Last:
		return errCreatedLater
	// The log of a replica that has lagged looks like that of a quiet group. So without the logs of most voters, the end of
	// this log does not prove that the group has no later entries.
	case usesWholeLog && r.replicas.unseen != nil:
		return fmt.Errorf("the log ends with entry %d, and the group may have later ones that belong to this state: add the "+
			"directories of %v", d.Last.Index, r.replicas.unseen)
	case !usesWholeLog && r.before.time.After(r.all.reached):
		r.all.reached = r.before.time
	}
	if r.replicas.unseen != nil {
		r.all.unproven[raft.GroupID(r.group)] = true
	}
	return nil
}

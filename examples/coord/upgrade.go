package main

import (
	"context"
	"errors"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// This file keeps the logs and snapshots of this program's first release usable. That release took revisions from a
// counter instead of the time, so restoring a backup moved them backward. In a new program, leave the file out, and use
// write.Do and nextRevision directly.

// upgrade records whether the [Store] takes its revisions from a counter, as this program's first release did, or from
// the time.
type upgrade struct {
	// ByTime is true if revisions come from the entry's time instead of a counter. It is set when the new write
	// command, "write2", is first applied.
	ByTime bool
}

var (
	countedWrite = typed.Command(app, "write", (*Store).write)
	// replacesCountedWrite declares that the new write command replaces the old command, countedWrite. If a request ran
	// as the old command and is retried after the upgrade, the retry gets the original result.
	replacesCountedWrite = typed.Replaces(countedWrite, func(w Write) Write { return w })
	lastRevision         = typed.Query(app, "revision", func(s *Store, _ struct{}) (uint64, error) { return s.Rev, nil })
)

// writeDuringUpgrade sends the new write command, whose revisions come from the time. While some member is not known to
// be upgraded, it falls back to the old command, countedWrite, whose revisions come from a counter.
//
// Unlike typed.Fallback, it never falls back in a new group, where writes fail until all members have started. A new
// group may replace an older group, and a counter would hand out lower fencing tokens than the older group did.
func writeDuringUpgrade(ctx context.Context, to typed.Target, w Write, opts ...typed.DoOption) (Item, error) {
	item, refusal := write.Do(ctx, to, w, opts...)
	if !errors.Is(refusal, raft.ErrVersion) || raft.OutcomeOf(refusal) != raft.NotAppended {
		return item, refusal
	}
	switch last, err := lastRevision.Do(ctx, to, struct{}{}); {
	// Fall back to the old command only if the group is not new: it has been written to, or a member still runs the
	// first release, which lacks the lastRevision query.
	case last > 0 || errors.Is(err, raft.ErrVersion):
		return countedWrite.Do(ctx, to, w, opts...)
	case err != nil:
		return Item{}, err
	}
	return Item{}, refusal
}

// revisionAfter returns the revision for a new change, given the revision of the last change.
func (u *upgrade) revisionAfter(last uint64, e raft.Entry) uint64 {
	if u.ByTime {
		return nextRevision(last, e)
	}
	return last + 1
}

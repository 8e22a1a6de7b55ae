package main

import (
	"context"
	"errors"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// The first release of this program used a counter for revisions, so a restore moved them backward. This file lets its
// logs and snapshots keep their meaning. In a new program, leave the file out, and use write.Do and nextRevision
// directly.

// upgrade is the part of the [Store] that tells the two kinds of revisions apart.
type upgrade struct {
	// ByTime is true once a "write2" command has been applied. Revisions are then based on the time.
	ByTime bool
}

var (
	countedWrite = typed.Command(app, "write", (*Store).write)
	// replacesCountedWrite lets a retry after the upgrade get the result of a first attempt that ran as countedWrite.
	replacesCountedWrite = typed.Replaces(countedWrite, func(w Write) Write { return w })
	lastRevision         = typed.Query(app, "revision", func(s *Store, _ struct{}) (uint64, error) { return s.Rev, nil })
)

// writeDuringUpgrade is write.Do, but sends the old command countedWrite while some member is not known to be upgraded.
//
// It does not use typed.Fallback, because that would also send counted writes in a new group while one member has not
// started yet. The new group may replace a group whose fencing tokens were higher. So writes to a new group must fail
// until all its members have started.
func writeDuringUpgrade(ctx context.Context, to typed.Target, w Write, key typed.DoOption) (Item, error) {
	item, refusal := write.Do(ctx, to, w, key)
	if !errors.Is(refusal, raft.ErrVersion) || raft.OutcomeOf(refusal) != raft.NotAppended {
		return item, refusal
	}
	switch last, err := lastRevision.Do(ctx, to, struct{}{}); {
	case last > 0 || errors.Is(err, raft.ErrVersion): // only members of the first release lack the query
		return countedWrite.Do(ctx, to, w, key)
	case err != nil:
		return Item{}, err
	}
	return Item{}, refusal
}

// revisionAfter returns the revision of the change that follows the revision last.
func (u *upgrade) revisionAfter(last uint64, e raft.Entry) uint64 {
	if u.ByTime {
		return nextRevision(last, e)
	}
	return last + 1
}

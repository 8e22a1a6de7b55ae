package datadir

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// RecoverHost is like [Dir.Recover], for groups in the data directory of a Host. voters has the new voters of each group.
// RecoverHost checks all groups before it changes any, and copies the log once. After a crash, each group is either
// recovered or has its former members.
func RecoverHost(
	dir string, voters map[raft.GroupID][]raft.Peer, dryRun bool,
) (next map[raft.GroupID]raft.Configuration, err error) {
	d := Dir{Path: dir, Logger: slog.New(slog.DiscardHandler), ReadOnly: dryRun}
	store, err := d.openShared()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	var plan recovery
	next = map[raft.GroupID]raft.Configuration{}
	stored := store.Groups()
	for _, g := range slices.Sorted(maps.Keys(voters)) {
		if _, found := slices.BinarySearch(stored, g); !found {
			return nil, fmt.Errorf("%s has no group %s", dir, g)
		}
		if next[g], err = plan.add(d.folderOf(g), store, voters[g]); err != nil {
			return nil, fmt.Errorf("group %s: %w", g, err)
		}
	}
	if dryRun {
		return next, nil
	}
	return next, plan.carryOut(d, store)
}

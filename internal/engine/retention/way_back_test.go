package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/raft"
)

func TestWayBack(t *testing.T) {
	var none time.Time
	on := func(n time.Duration) time.Time { return start.Add(n * day) }
	after := func(base raft.Index, at time.Time) Entries {
		return Entries{Reach: logarchive.Reach{Base: raft.LogID{Index: base}, HasBase: true, Time: at}}
	}
	w := WayBack{
		Snapshots: []raft.SnapshotMeta{full(60, 6*day), mark(40, 4*day)},
		Earlier:   []raft.SnapshotMeta{mark(20, 2*day)},
	}
	for _, c := range []struct {
		name                     string
		entries                  Entries
		keptSince, oldest, since time.Time
	}{
		{"all entries", after(0, on(1)), none, on(1), logarchive.Beginning},
		{"the entries follow the earlier state", after(20, on(3)), on(0), on(2), on(2)},
		{"a snapshot of metadata is no state", after(30, on(3)), on(0), on(6), on(3)},
		{"a hole after all states", after(70, on(7)), on(0), none, on(7)},
		{"old segments were evicted", Entries{Reach: logarchive.Reach{Time: on(2)}}, on(1), on(6), on(1)},
		{"the live log follows the earlier state", Entries{FirstLive: 21, HasFirstLive: true}, none, on(2), on(2)},
		{"the live log begins later", Entries{FirstLive: 22, HasFirstLive: true}, none, on(6), on(6)},
		{"nothing is known", Entries{}, none, none, none},
	} {
		w.Entries = c.entries
		require.Equal(t, c.oldest, w.OldestState(), c.name)
		require.Equal(t, c.since, w.Since(c.keptSince), c.name)
	}
}

package snapshotter

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func TestPolicyIsChecked(t *testing.T) {
	for field, p := range map[string]snapshot.Policy{
		"Snapshot.Every":          {Every: -1},
		"Snapshot.Keep":           {Keep: -1},
		"Snapshot.BytesPerSecond": {BytesPerSecond: 32<<10 - 1},
	} {
		p = p.WithDefaults()
		var found []string
		CheckPolicy(p, func(f string, _ any, _ string) { found = append(found, f) })
		require.Equal(t, []string{field}, found)
	}
	p := snapshot.Policy{}.WithDefaults()
	CheckPolicy(p, func(f string, v any, need string) { t.Error(f, v, need) })
	require.Equal(t, 0, snapshot.Policy{TrailingEntries: -1}.WithDefaults().TrailingEntries)
}

// A request that the limit would refuse is refused before the disk is read.
func TestExhaustedRateLimitRejectsRequestEarly(t *testing.T) {
	s := newLimiter(newTransferPacer(), 0)
	require.False(t, s.exhausted())
	s.set(MinBytesPerSecond)
	require.False(t, s.exhausted(), "the first piece is free")
	require.NoError(t, throttle(t.Context(), snapshot.MaxReplyBytes, s, NewShared(-1).sent))
	require.True(t, s.exhausted())
}

// Marks are small, even if the state was saved for another member. The log must not grow as large
// as that state.
func TestMetadataOnlySnapshotThresholdIgnoresStateSize(t *testing.T) {
	saved := raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: 5}, Bytes: 100e9}
	o := Options{Marks: true, Policy: snapshot.Policy{}.WithDefaults(),
		Now: func() time.Duration { return 0 }}
	s := newSaver(&o, saved)
	s.schedule.Applied(6, 100<<20)
	require.True(t, s.schedule.Due(0), "after a restart")
	s.schedule.Covered(0, saved, 0)
	s.schedule.Applied(6, 200<<20)
	require.True(t, s.schedule.Due(0))
}

package logmanager_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func TestOnlyAHostLimitsItsSegments(t *testing.T) {
	o := options()
	o.MaxSegmentBytes = 1 << 40
	s, err := logmanager.OpenSegments(vfs.NewMem(source(1)), "log", o)
	require.NoError(t, err)
	require.NoError(t, s.Close())
	_, err = logmanager.OpenShared(vfs.NewMem(source(1)), "log", o)
	require.ErrorContains(t, err, "too large")
}

// TestMemberStopsAtABadWrite: nothing of the write is stored, and no other one follows.
func TestMemberStopsAtABadWrite(t *testing.T) {
	files := vfs.NewMem(source(1))
	s := openMem(t, files)
	put(t, s, 1, "one", "g")
	changes := files.Changes()
	func() {
		defer func() { require.IsType(t, &invariant.Violation{}, recover()) }()
		gap := []raft.Entry{entry(2, 2, strings.Repeat("x", 3000)), entry(2, 4, "")}
		_ = s.Write([]logmanager.Write{{Group: "g", Entries: gap}})
	}()
	require.Error(t, s.Write([]logmanager.Write{{Group: "g", HardState: hard(3, "")}}))
	require.Equal(t, changes, files.Changes())
}

// TestRestartBringsBackCompactedEntries: a member can then fall back on an older snapshot. The log
// of a Host stays compacted, as far as a segment's opening has recorded that.
func TestRestartBringsBackCompactedEntries(t *testing.T) {
	for name, want := range map[string]raft.Index{"segments in memory": 0, "shared": 1} {
		open := storeNamed(t, name)
		s := opened(t, open)
		require.NoError(t, s.Write([]logmanager.Write{
			{Group: "g", Entries: []raft.Entry{entry(0, 1, ""), entry(0, 2, "")}, Compact: 1},
			{Group: "g", Entries: []raft.Entry{entry(0, 3, strings.Repeat("x", 2000))}},
		}))
		require.NoError(t, s.Close())
		s = opened(t, open)
		stored, err := s.Load("g")
		require.NoError(t, err)
		require.Equal(t, want, stored.Base.Index, name)
		require.NoError(t, s.Close())
	}
}

func storeNamed(t *testing.T, name string) opener {
	for _, s := range stores {
		if s.name == name {
			return s.fresh(t)
		}
	}
	panic("there is no store " + name)
}

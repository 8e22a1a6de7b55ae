package logmanager_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func configurationEntry(term raft.Term, index raft.Index, voter string) raft.Entry {
	e, _ := raft.MakeEntry(nil, term, index, raft.EntryConfiguration,
		raft.EncodeConfiguration(raft.Configuration{
			Voters: []raft.Peer{{ID: raft.PeerID(voter), Addr: "h:1"}},
		}))
	return e
}

// storedLog has entries 4 to 9 of terms 2, 2, 3, 3, 3, 5 after entry 3 of term 1.
func storedLog() logmanager.Stored {
	return logmanager.Stored{
		HardState:      raft.HardState{Term: 6},
		Base:           raft.LogID{Term: 1, Index: 3},
		Last:           raft.LogID{Term: 5, Index: 9},
		Runs:           []logmanager.Run{{First: 4, Term: 2}, {First: 6, Term: 3}, {First: 9, Term: 5}},
		Configurations: []raft.Entry{configurationEntry(2, 4, "a"), configurationEntry(3, 7, "b")},
	}
}

// storedSnapshot covers the entries up to the base of storedLog.
func storedSnapshot() raft.SnapshotMeta {
	return raft.SnapshotMeta{
		Last: raft.LogID{Term: 1, Index: 3},
		Configuration: raft.Configuration{
			Index: 2, Voters: []raft.Peer{{ID: "s", Addr: "h:1"}},
		},
	}
}

func TestNew(t *testing.T) {
	s := storedLog()
	manager, err := logmanager.New(s, storedSnapshot(), 0)
	require.NoError(t, err)
	require.Equal(t, s.Last, manager.Last())
	require.Equal(t, raft.Index(4), manager.First())
	require.Equal(t, raft.Index(9), manager.Durable())
	require.Equal(t, raft.Index(10), manager.FirstInMemory())
	require.Equal(t, s.HardState, manager.HardState())
	require.True(t, manager.Configuration().IsVoter("b"))
	require.Equal(t, raft.Index(7), manager.Configuration().Index)
	require.Equal(t, manager.Seq(), manager.WrittenSeq(), "nothing to wait for")
	require.Nil(t, manager.Entries(9, 9, 1000), "on disk only")

	manager.Truncate(7)
	require.True(t, manager.Configuration().IsVoter("a"), "the one before is in force again")
	manager.Truncate(4)
	require.True(t, manager.Configuration().IsVoter("s"), "the snapshot's")
	require.Equal(t, s.Base, manager.Last())
	require.Equal(t, storedLog(), s, "the input is left alone")
}

func TestNewOfNothing(t *testing.T) {
	manager, err := logmanager.New(logmanager.Stored{}, raft.SnapshotMeta{}, 0)
	require.NoError(t, err)
	require.Zero(t, manager.Last())
	require.Equal(t, raft.Index(1), manager.First())
	require.Equal(t, raft.Configuration{}, *manager.Configuration())
	var w logmanager.Write
	require.False(t, manager.TakeWrite(&w))
}

func TestNewRejects(t *testing.T) {
	type stored = logmanager.Stored
	for name, spoil := range map[string]func(*stored){
		"ends before its base": func(s *stored) { s.Last = raft.LogID{Term: 1, Index: 2} },
		"empty with runs":      func(s *stored) { s.Last = s.Base },
		"empty, another base": func(s *stored) {
			s.Last, s.Runs = raft.LogID{Term: 2, Index: 3}, nil
		},
		"no runs":                 func(s *stored) { s.Runs = nil },
		"first run too late":      func(s *stored) { s.Runs[0].First = 5 },
		"first run too early":     func(s *stored) { s.Runs[0].First = 3 },
		"first run before base":   func(s *stored) { s.Base.Term = 3 },
		"last term differs":       func(s *stored) { s.Last.Term = 6 },
		"terms fall":              func(s *stored) { s.Runs[1].Term = 1 },
		"term twice":              func(s *stored) { s.Runs[1].Term = 2 },
		"runs out of order":       func(s *stored) { s.Runs[1].First = 4 },
		"run beyond the end":      func(s *stored) { s.Runs[2].First = 10 },
		"hard state of old":       func(s *stored) { s.HardState.Term = 4 },
		"configuration of old":    func(s *stored) { s.Configurations[0].Index = 3 },
		"configuration beyond":    func(s *stored) { s.Configurations[1].Index = 10 },
		"configuration's term":    func(s *stored) { s.Configurations[1].Term = 2 },
		"configurations in order": func(s *stored) { s.Configurations[0].Index = 8 },
		"configuration twice":     func(s *stored) { s.Configurations[1] = s.Configurations[0] },
		"configuration of noop":   func(s *stored) { s.Configurations[1].Kind = raft.EntryNoop },
		"configuration unread":    func(s *stored) { s.Configurations[1].Data = []byte("x") },
	} {
		s := storedLog()
		spoil(&s)
		_, err := logmanager.New(s, storedSnapshot(), 0)
		require.ErrorIs(t, err, raft.ErrCorrupt, name)
	}
}

// TestTruncatedWriteDoesNotMakeReplacementsDurable is the write-number rule in its simplest form: if entries are
// truncated while their write is in flight, that write does not make their replacements durable.
func TestTruncatedWriteDoesNotMakeReplacementsDurable(t *testing.T) {
	manager, err := logmanager.New(logmanager.Stored{HardState: raft.HardState{Term: 2}},
		raft.SnapshotMeta{}, 0)
	require.NoError(t, err)
	put := func(term raft.Term, index raft.Index) {
		e, _ := raft.MakeEntry(nil, term, index, raft.EntryCommand, nil)
		require.NoError(t, manager.Append(e))
	}
	put(1, 1)
	put(1, 2)
	put(1, 3)
	var first, second logmanager.Write
	require.True(t, manager.TakeWrite(&first))
	manager.Truncate(2)
	put(2, 2)
	put(2, 3)
	require.True(t, manager.TakeWrite(&second))
	manager.Written(first.Seq)
	require.Equal(t, raft.Index(1), manager.Durable(), "entries 2 and 3 on disk were replaced")
	manager.Written(second.Seq)
	require.Equal(t, raft.Index(3), manager.Durable())
	require.Equal(t, raft.Index(2), second.Truncate)
}

// TestNewOnSnapshot: the log continues after the snapshot if it has its last entry. It is reset
// if it ends before or differs, and rejected if it begins after the snapshot.
func TestNewOnSnapshot(t *testing.T) {
	at := func(term raft.Term, index raft.Index) raft.SnapshotMeta {
		m := storedSnapshot()
		m.Last = raft.LogID{Term: term, Index: index}
		return m
	}
	for _, m := range []raft.SnapshotMeta{at(1, 3), at(2, 5), at(5, 9)} {
		manager, err := logmanager.New(storedLog(), m, 0)
		require.NoError(t, err)
		require.Equal(t, raft.LogID{Term: 5, Index: 9}, manager.Last())
		require.False(t, manager.TakeWrite(new(logmanager.Write)))
	}
	for _, m := range []raft.SnapshotMeta{at(3, 5), at(5, 10), at(7, 100)} {
		manager, err := logmanager.New(storedLog(), m, 0)
		require.NoError(t, err)
		require.Equal(t, m.Last, manager.Last())
		require.Equal(t, m.Last.Index+1, manager.First())
		require.Equal(t, m.Configuration, *manager.Configuration())
		require.Equal(t, max(6, m.Last.Term), manager.HardState().Term)
		var w logmanager.Write
		require.True(t, manager.TakeWrite(&w))
		require.Equal(t, m.Last, w.Reset)
	}
	for _, m := range []raft.SnapshotMeta{{}, at(1, 2)} {
		_, err := logmanager.New(storedLog(), m, 0)
		require.ErrorIs(t, err, raft.ErrCorrupt)
	}
}

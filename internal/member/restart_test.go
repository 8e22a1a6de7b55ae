package member

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// text is a state machine whose state is the text of a snapshot.
type text struct{ state string }

func (m *text) Apply(raft.Entry) any         { return nil }
func (m *text) Snapshot() (fsm.Saver, error) { return fsm.Bytes(m.state), nil }
func (m *text) Restore(r fsm.SnapshotReader) error {
	b, err := io.ReadAll(r)
	m.state = string(b)
	return err
}

// database is one that keeps its state itself.
type database struct {
	text
	last raft.Index
}

func (d *database) Applied() (raft.Index, error) { return d.last, nil }

// saved returns a store with one snapshot of each entry, whose text is the name of the index.
func saved(t *testing.T, at ...raft.Index) (s snapshot.Store, damage func(raft.Index)) {
	t.Helper()
	dir := t.TempDir()
	s, err := snapshot.OpenDir(dir, snapshot.Options{
		Cluster: "test", Group: "g", Peer: "a", Keep: len(at),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	for _, i := range at {
		w, err := s.Create(raft.SnapshotMeta{
			Last:          raft.LogID{Term: 1, Index: i},
			Configuration: raft.Configuration{Index: 1, Voters: []raft.Peer{{ID: "a", Addr: "a:1"}}},
		})
		require.NoError(t, err)
		_, err = w.Write([]byte{'0' + byte(i)})
		require.NoError(t, err)
		_, err = w.Commit()
		require.NoError(t, err)
	}
	return s, func(i raft.Index) {
		files, err := filepath.Glob(filepath.Join(dir, "snap-*"+string('0'+rune(i))+"-*", "state"))
		require.NoError(t, err)
		require.Len(t, files, 1)
		require.NoError(t, os.WriteFile(files[0], []byte("damaged"), 0o600))
	}
}

func TestRecoverFromOlderSnapshot(t *testing.T) {
	t.Parallel()
	s, damage := saved(t, 5, 9)
	damage(9)
	m := &text{}
	log := &logmanager.Stored{Last: raft.LogID{Term: 1, Index: 12}}
	var skipped []raft.Index
	got, err := Recover(apply.New(m, 0), s, log, func(meta raft.SnapshotMeta, err error) {
		skipped = append(skipped, meta.Last.Index)
		require.ErrorIs(t, err, raft.ErrCorrupt)
	})
	require.NoError(t, err)
	require.Equal(t, "5", m.state)
	require.Equal(t, raft.Index(5), got.Snapshot.Last.Index)
	require.Equal(t, raft.Index(9), got.Damaged.Last.Index)
	require.Equal(t, []raft.Index{9}, skipped)
}

// A state machine that keeps its state must not have entries that are not in the member's log.
func TestRecoverRejectsStateMachineAheadOfTheLog(t *testing.T) {
	t.Parallel()
	configuration := []raft.Entry{{Term: 1, Index: 10, Kind: raft.EntryConfiguration}}
	for name, c := range map[string]struct {
		kept, last raft.Index
		refused    bool
	}{
		"within the log": {kept: 12, last: 12},
		"within the snapshot, although it's damaged": {kept: 9, last: 7},
		"behind the snapshot":                        {kept: 6, last: 12},
		"ahead":                                      {kept: 13, last: 12, refused: true},
		"ahead after an import":                      {kept: 10, last: 12, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, damage := saved(t, 5, 9)
			damage(9) // nothing of its state is needed
			m := &database{last: c.kept}
			log := &logmanager.Stored{
				Last: raft.LogID{Term: 1, Index: c.last}, Configurations: configuration,
			}
			got, err := Recover(apply.New(m, 0), s, log, func(raft.SnapshotMeta, error) {})
			if c.refused {
				require.ErrorIs(t, err, raft.ErrLostLog)
				require.Empty(t, m.state, "the state has changed, although the member does not start")
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.kept, got.Kept)
		})
	}
}

func TestRecoverRefusesTheSnapshotOfAnotherGroup(t *testing.T) {
	t.Parallel()
	// The two lowest bits of a life ID say whether a bootstrap has drawn it.
	const own, other, adopted = 0x12, 0x22, 0x31
	configuration := func(life uint64) raft.Configuration {
		return raft.Configuration{Index: 1, Voters: []raft.Peer{{ID: "a", Addr: "a:1"}}, Life: life}
	}
	// logOf returns a log of term 1. Its entries 2 and 3 are configurations, unless they are compacted.
	logOf := func(life uint64, base, last raft.Index) *logmanager.Stored {
		log := &logmanager.Stored{Last: raft.LogID{Term: 1, Index: last}, Runs: []logmanager.Run{{First: base + 1, Term: 1}}}
		log.Base = raft.LogID{Term: 1, Index: base}
		for i := base + 1; i <= 3; i++ {
			data := raft.EncodeConfiguration(configuration(life))
			log.Configurations = append(log.Configurations, raft.Entry{Term: 1, Index: i, Kind: raft.EntryConfiguration, Data: data})
		}
		return log
	}
	for name, c := range map[string]struct {
		log *logmanager.Stored
		// lives has the life ID of each snapshot, by its last index.
		lives     map[raft.Index]uint64
		isRefused bool
	}{
		"within the log":            {logOf(own, 1, 8), map[raft.Index]uint64{5: other}, true},
		"beyond the log":            {logOf(own, 1, 8), map[raft.Index]uint64{9: other}, true},
		"beyond a compacted log":    {logOf(own, 5, 8), map[raft.Index]uint64{5: own, 9: other}, true},
		"own, beyond the log":       {logOf(own, 5, 8), map[raft.Index]uint64{5: own, 9: own}, false},
		"older than the own one":    {logOf(own, 5, 8), map[raft.Index]uint64{6: other, 7: own}, false},
		"a tentative ID in the log": {logOf(own, 1, 3), map[raft.Index]uint64{9: other}, false},
		"an adopted ID":             {logOf(own, 1, 8), map[raft.Index]uint64{9: adopted}, false},
		"no ID":                     {logOf(0, 1, 8), map[raft.Index]uint64{9: other}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, err := snapshot.OpenMemory(snapshot.Options{Group: "g", Peer: "a"})
			require.NoError(t, err)
			defer s.Close()
			for i, life := range c.lives {
				w, err := s.Create(raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: i}, Configuration: configuration(life)})
				require.NoError(t, err)
				_, err = io.WriteString(w, "restored")
				require.NoError(t, err)
				_, err = w.Commit()
				require.NoError(t, err)
			}
			m := &text{}

			_, err = Recover(apply.New(m, 0), s, c.log, func(raft.SnapshotMeta, error) {})

			if c.isRefused {
				require.ErrorIs(t, err, raft.ErrWrongCluster)
				require.Empty(t, m.state)
			} else {
				require.NoError(t, err)
				require.Equal(t, "restored", m.state)
			}
		})
	}
}

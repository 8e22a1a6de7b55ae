package logmanager

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/raft"
)

// recordsSource is a log that consists of the given records.
type recordsSource struct {
	logarchive.Source
	records []byte
}

func (recordsSource) Number(raft.GroupID) uint32 { return 1 }

func (s recordsSource) Replay(id raft.GroupID, _ uint32, _, _ uint64, h *logarchive.History) {
	r := historyReplay{group: &sharedGroup{id: id}, history: h, isNamed: true}
	for rest := s.records; ; {
		n, kind, ok := recordSize(rest)
		if !ok {
			return
		}
		if err := r.apply(logarchive.Place{Segment: 1}, kind, rest[:n]); err != nil {
			h.Interrupt(err)
		}
		rest = rest[n:]
	}
}

func FuzzHistory(f *testing.F) {
	records := appendGroup(nil, 1, "g")
	for i := range raft.Index(9) {
		records = (&raft.Entry{Index: 1 + i + i/3, Term: 1, Kind: raft.EntryNoop}).AppendFrame(records)
	}
	f.Add(appendReset(appendTruncate(records, 10), raft.LogID{Term: 2, Index: 7}))
	f.Fuzz(func(t *testing.T, records []byte) {
		a := logarchive.ForReading()
		a.NoteSource(recordsSource{records: records})
		h := a.History("g", raft.LogID{Term: 2, Index: 20})
		for i, p := range h.Parts[1:] {
			require.Less(t, h.Parts[i].Last, p.Base.Index, "a hole separates the parts")
		}
		require.EqualValues(t, 20, h.Parts[len(h.Parts)-1].Last)
	})
}

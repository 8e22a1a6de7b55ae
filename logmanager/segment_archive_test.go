package logmanager

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

var archiveSeeds = flag.Int("archive-seeds", 30, "the number of seeds of TestArchiveUnderFaults")

const (
	archiveSegmentBytes = 4 << 10
	archiveCapacity     = 1 << 30
)

// archiveWorld is a log with an archive, and a model of all entries since the last reset.
type archiveWorld struct {
	*testing.T
	random  *rand.Rand
	files   *vfs.Mem
	store   *Segments
	archive *logarchive.Archive
	limits  logarchive.Limits

	now             time.Time
	term            raft.Term
	entries         map[raft.Index]raft.Entry
	compacted, last raft.Index
	// owed is the index after which all entries must be recoverable. Only a limit or a documented gap raises it.
	owed raft.Index
}

func TestArchiveUnderFaults(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(*archiveSeeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Logf("replay: go test ./logmanager -run '%s$' -archive-seeds %d", t.Name(), seed+1)
				}
			}()
			r := rand.New(rand.NewPCG(seed, 0))
			w := &archiveWorld{T: t, random: r, files: vfs.NewMem(r), now: time.Unix(1e9, 0).UTC(), term: 1,
				entries: map[raft.Index]raft.Entry{}, limits: logarchive.Limits{Bytes: archiveCapacity}}
			w.files.SetCapacity(archiveCapacity)
			w.open()
			for range 80 {
				w.step()
				require.NoError(t, w.store.Prepare())
				w.checkRecoverable()
			}
			require.NoError(t, w.store.Close())
		})
	}
}

func (w *archiveWorld) openWith(files *vfs.Mem, a *logarchive.Archive) *Segments {
	s, err := OpenSegments(files, "/log", SegmentOptions{Peer: "a", Salt: w.random.Uint64(), Archive: a,
		FirstSegmentBytes: archiveSegmentBytes, MaxSegmentBytes: archiveSegmentBytes})
	require.NoError(w, err)
	return s
}

func (w *archiveWorld) open() {
	w.archive = logarchive.New(func() logarchive.Limits { return w.limits })
	w.store = w.openWith(w.files, w.archive)
}

// write adds some entries to a write, and performs it.
func (w *archiveWorld) write(write Write) {
	write.Group, write.HardState = "g", &raft.HardState{Term: w.term}
	for range 1 + w.random.IntN(8) {
		w.last, w.now = w.last+1, w.now.Add(time.Minute)
		e := raft.Entry{Index: w.last, Term: w.term, Kind: raft.EntryCommand, Time: w.now, Data: make([]byte, w.random.IntN(900))}
		w.entries[e.Index], write.Entries = e, append(write.Entries, e)
	}
	require.NoError(w, w.store.Write([]Write{write}))
	// A write turns recycling off, because these files have no direct I/O.
	w.store.all.spares.reusing.Store(w.random.IntN(2) == 0)
}

// anyLive returns an index from the last compacted entry to the last entry.
func (w *archiveWorld) anyLive() raft.Index {
	return w.compacted + raft.Index(w.random.IntN(int(w.last-w.compacted)+1))
}

func (w *archiveWorld) compact() {
	w.compacted = w.anyLive()
	w.write(Write{Compact: w.compacted})
}

func (w *archiveWorld) step() {
	switch n := w.random.IntN(40); {
	case n < 12:
		w.write(Write{})
	case n < 20:
		w.compact()
	case n < 24:
		w.term, w.last = w.term+1, w.anyLive()
		w.write(Write{Truncate: w.last + 1})
	case n < 31:
		w.compact()
		w.files.StopAfter(w.random.IntN(10))
		_ = w.store.Prepare() // the power may fail in it
		w.files.Crash(vfs.Keep(w.random.IntN(3)))
		w.files.ClearFaults()
		w.open()
	case n < 33:
		w.compact()
		w.files.Fail([]vfs.Op{vfs.OpRename, vfs.OpRemove}[n%2], 1, vfs.ErrFileOpen)
		_ = w.store.Prepare() // the next call must finish the work
		w.files.ClearFaults()
	case n < 34:
		w.term, w.last = w.term+1, w.anyLive()+1+raft.Index(w.random.IntN(5))
		w.compacted, w.owed = w.last, w.last
		w.write(Write{Reset: raft.LogID{Term: w.term, Index: w.last}})
	case n < 35:
		w.runEarlierRelease()
	default:
		w.tightenLimit()
	}
}

func (w *archiveWorld) runEarlierRelease() {
	require.NoError(w, w.store.Close())
	w.store = w.openWith(w.files, nil)
	w.compact()
	require.NoError(w, w.store.Prepare())
	require.NoError(w, w.store.Close())
	w.owed = w.compacted
	w.open()
}

// tightenLimit lowers one limit for a moment. The archive must then obey it, and give up no more than it has to.
func (w *archiveWorld) tightenLimit() {
	w.write(Write{})
	require.NoError(w, w.store.Prepare())
	before, usual := w.archivedFiles(), w.limits
	if len(before) == 0 {
		return
	}
	// The files from this one on are within the new limit.
	first := w.random.IntN(len(before))
	switch w.random.IntN(3) {
	case 0:
		w.limits.Bytes = int64(len(before)-first) * archiveSegmentBytes
	case 1:
		free, err := w.files.Free("/log")
		require.NoError(w, err)
		w.limits.MinFree = free + int64(first)*archiveSegmentBytes
	default:
		for before[first].Time.IsZero() {
			first--
		}
		w.limits.Since = before[first].Time.Add(time.Second)
		for i, f := range before {
			if f.Time.Equal(before[first].Time) {
				first = i
			}
		}
	}
	require.NoError(w, w.store.Prepare())
	w.limits = usual
	require.LessOrEqual(w, len(w.archivedFiles()), len(before)-first, "the archive exceeds a limit")

	owed := w.compacted
	for _, f := range before[first:] {
		if !f.Time.IsZero() {
			owed = min(owed, f.Base)
		}
	}
	w.owed = max(w.owed, owed)
}

func (w *archiveWorld) archivedFiles() (files []logarchive.File) {
	names, err := w.files.List("/log")
	require.NoError(w, err)
	for _, name := range names {
		if f, ok := logarchive.Parse(name); ok {
			files = append(files, f)
		}
	}
	return files
}

// checkRecoverable reads a copy of the files as "inspect" does. The copy must have the entries that are owed, and those
// that the member's status claims.
func (w *archiveWorld) checkRecoverable() {
	if w.last == 0 {
		return
	}
	files := w.files.Clone()
	files.Kill()
	reader := w.openWith(files, logarchive.ForReading())
	stored, err := reader.Load("g")
	require.NoError(w, err)
	require.LessOrEqual(w, stored.Base.Index, w.owed, "entries were given up without a reason")
	claimed, _ := w.archive.Earliest()
	require.Equal(w, stored.Base.Index, claimed.Base, "the status is wrong")
	require.Equal(w, w.entries[claimed.Base+1].Time, claimed.Time, "the status is wrong")

	for next := stored.Base.Index + 1; next <= w.last; {
		entries, err := reader.Read("g", next, w.last, archiveCapacity, nil)
		require.NoError(w, err)
		require.NotEmpty(w, entries)
		for _, e := range entries {
			want := w.entries[next]
			require.True(w, e.ID() == want.ID() && e.Time.Equal(want.Time), "entry %d is wrong", next)
			next++
		}
	}
}

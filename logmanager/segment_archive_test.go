package logmanager

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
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

// archiveWorld is the log of a member or a Host with its archive, and a model of each group.
type archiveWorld struct {
	*testing.T
	random    *rand.Rand
	isHost    bool
	files     *vfs.Mem
	store     *Shared
	archive   *logarchive.Archive
	limits    logarchive.Limits
	admission logarchive.Admission

	now    time.Time
	groups []*archivedGroup
	// removed has the marks of the groups that were removed.
	removed [][]byte
	// lost has the segments that may be gone, because of a limit or a documented exception.
	lost map[uint64]bool
	// frozenFree, unless it is 0, is reported in place of the free space.
	frozenFree int64
}

// lateDisk can report freed space late, as XFS and btrfs do.
type lateDisk struct {
	*vfs.Mem
	frozenFree *int64
}

func (d lateDisk) Free(dir string) (int64, error) {
	free, err := d.Mem.Free(dir)
	return cmp.Or(*d.frozenFree, free), err
}

// archivedGroup is the model of one group.
type archivedGroup struct {
	id raft.GroupID
	// mark is in each command, and differs for each life of the group.
	mark []byte
	term raft.Term
	// log has the entries that the member has stored and not replaced, including the last no-op of each gap.
	log []archivedEntry
	// compacted is the entry before the live log, and installed is the last entry of the last installed snapshot.
	compacted, installed, last raft.LogID
}

type archivedEntry struct {
	raft.Entry
	// The entry needs the segments from segments[0] to segments[1].
	segments [2]uint64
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
			w := newArchiveWorld(t, seed, seed%2 == 1)
			for range 80 {
				w.step(w.groups[w.random.IntN(len(w.groups))])
				w.settle()
				w.check()
			}
			require.NoError(t, w.store.Close())
		})
	}
}

func TestDamageInTheArchiveIsAHole(t *testing.T) {
	w := newArchiveWorld(t, 1, false)
	g := w.groups[0]
	for len(w.archivedFiles()) < 5 {
		w.compact(g)
		w.settle()
	}
	f := w.archivedFiles()[2]
	for at := int64(0); at < f.Bytes/2; at += 97 {
		files := w.files.Clone()
		require.NoError(t, files.FlipBit("/log/"+f.Name(), at, 0))
		archive := w.readCopy(files)
		require.Len(t, archive.Verify(), 1)
		h := archive.History(g.id, g.compacted)
		require.ErrorIs(t, h.Damage, raft.ErrCorrupt)
		require.ErrorContains(t, h.Damage, "The member can run without this file")
		w.lost[f.Segment] = true
		w.checkHistory(g, h)
	}
}

// protectedArchive refuses to remove or replace the files whose paths have a prefix, as after "chattr +i".
type protectedArchive struct {
	vfs.FS
	prefix string
}

func (p protectedArchive) Remove(name string) error {
	if strings.HasPrefix(name, p.prefix) {
		return fs.ErrPermission
	}
	return p.FS.Remove(name)
}

func (p protectedArchive) Rename(from, to string) error {
	if strings.HasPrefix(from, p.prefix) || strings.HasPrefix(to, p.prefix) {
		return fs.ErrPermission
	}
	return p.FS.Rename(from, to)
}

func TestProtectedArchiveDoesNotBlockCompaction(t *testing.T) {
	w := newArchiveWorld(t, 1, false)
	g := w.groups[0]
	compactUntil := func(firstLive uint64) {
		for w.store.segments[0].number < firstLive {
			w.compact(g)
			w.settle()
		}
	}
	compactUntil(4)
	w.restartOn(protectedArchive{w.files, "/log/archive-"})
	w.limits.Bytes = 2 * archiveSegmentBytes
	compactUntil(12)
	require.NotContains(t, w.names(), segmentName(11)+segmentSuffix)

	require.NoError(t, w.store.Close())
	w.open()
	w.settle()
	require.LessOrEqual(t, len(w.archivedFiles()), 2, "a start tries again")
	w.lose(1, w.store.segments[0].number)
	w.check()
}

func newArchiveWorld(t *testing.T, seed uint64, isHost bool) *archiveWorld {
	r := rand.New(rand.NewPCG(seed, 0))
	w := &archiveWorld{T: t, random: r, isHost: isHost, files: vfs.NewMem(r), now: time.Unix(1e9, 0).UTC(),
		limits: logarchive.Limits{Bytes: archiveCapacity}, lost: map[uint64]bool{}}
	w.files.SetCapacity(archiveCapacity)
	if seed%8 >= 6 {
		w.files.UseWindowsRules()
	}
	w.open()
	w.groups = append(w.groups, w.newGroup("a"))
	if isHost {
		w.groups = append(w.groups, w.newGroup("b"), w.newGroup("c"))
	}
	return w
}

func (w *archiveWorld) newGroup(id raft.GroupID) *archivedGroup {
	g := &archivedGroup{id: id, term: 1, mark: fmt.Appendf(nil, "<%s %d>", id, len(w.removed))}
	w.write(g, Write{})
	return g
}

func (w *archiveWorld) openWith(files vfs.FS, a *logarchive.Archive) *Shared {
	o := SegmentOptions{Peer: "a", Salt: w.random.Uint64(), Archive: a,
		FirstSegmentBytes: archiveSegmentBytes, MaxSegmentBytes: archiveSegmentBytes}
	if w.isHost {
		s, err := OpenShared(files, "/log", o)
		require.NoError(w, err)
		return s
	}
	s, err := OpenSegments(files, "/log", o)
	require.NoError(w, err)
	return &s.all
}

func (w *archiveWorld) open() { w.openOn(lateDisk{w.files, &w.frozenFree}) }

func (w *archiveWorld) restartOn(files vfs.FS) {
	require.NoError(w, w.store.Close())
	w.openOn(files)
}

func (w *archiveWorld) openOn(files vfs.FS) {
	w.archive = logarchive.New(func() logarchive.Limits { return w.limits }, func() logarchive.Admission { return w.admission })
	w.store = w.openWith(files, w.archive)
}

func (w *archiveWorld) reclaim() {
	for more := w.isHost; more; {
		var err error
		_, more, err = w.store.Reclaim()
		require.NoError(w, err)
	}
}

// settle does one round of the log's background work.
func (w *archiveWorld) settle() {
	w.reclaim()
	require.NoError(w, w.store.Prepare())
}

// write adds some commands to a write, and performs it.
func (w *archiveWorld) write(g *archivedGroup, write Write) {
	for range 1 + w.random.IntN(6) {
		data := append(make([]byte, w.random.IntN(900)), g.mark...)
		write.Entries = append(write.Entries, raft.Entry{Kind: raft.EntryCommand, Data: data})
	}
	w.writeExactly(g, write)
}

func (w *archiveWorld) writeExactly(g *archivedGroup, write Write) {
	write.Group, write.HardState = g.id, &raft.HardState{Term: g.term}
	for i := range write.Entries {
		e := &write.Entries[i]
		e.Index, e.Term, e.Time = g.last.Index+1, g.term, w.now.Add(time.Minute)
		g.last, w.now = e.ID(), e.Time
	}
	first := w.store.last().number
	require.NoError(w, w.store.Write([]Write{write}))
	for _, e := range write.Entries {
		g.log = append(g.log, archivedEntry{e, [2]uint64{first, w.store.last().number}})
	}
	// A write turns recycling off, because these files have no direct I/O.
	w.store.spares.reusing.Store(w.random.IntN(2) == 0)
}

// anyLive returns an entry from the last compacted one to the last one.
func (w *archiveWorld) anyLive(g *archivedGroup) raft.LogID {
	live := int(g.last.Index - g.compacted.Index)
	if back := w.random.IntN(live + 1); back < live {
		return g.log[len(g.log)-1-back].ID()
	}
	return g.compacted
}

func (g *archivedGroup) cut(last raft.LogID) {
	g.last = last
	g.log = slices.DeleteFunc(g.log, func(e archivedEntry) bool { return e.Index >= last.Index && e.ID() != last })
}

func (w *archiveWorld) compact(g *archivedGroup) {
	g.compacted = w.anyLive(g)
	w.write(g, Write{Compact: g.compacted.Index})
}

func (w *archiveWorld) step(g *archivedGroup) {
	w.limits.Now = w.now
	switch n := w.random.IntN(52); {
	case n < 8:
		w.write(g, Write{})
	case n < 18:
		w.compact(g)
	case n < 22:
		g.term++
		g.cut(w.anyLive(g))
		w.write(g, Write{Truncate: g.last.Index + 1})
	case n < 29:
		w.compact(g)
		w.crash()
	case n < 31:
		w.compact(g)
		w.files.Fail([]vfs.Op{vfs.OpRename, vfs.OpRemove}[n%2], 1+w.random.IntN(2), vfs.ErrFileOpen)
		_ = w.store.Prepare() // the next call must finish the work
		w.files.ClearFaults()
	case n < 33:
		g.term++
		g.cut(raft.LogID{Term: g.term, Index: w.anyLive(g).Index + 1 + raft.Index(w.random.IntN(5))})
		g.compacted, g.installed = g.last, g.last
		w.write(g, Write{Reset: g.last})
	case n < 36:
		w.skip(g)
	case n < 37:
		w.runEarlierRelease(g)
	case n < 38:
		w.admission = logarchive.AdmitNone
		w.compactWithoutArchive(g)
		w.admission = logarchive.AdmitAll
	case n < 42:
		w.tightenLimit(g)
	case n < 45:
		w.runShortWhileCompacting(g)
	case n < 48:
		w.seal(g)
	case w.isHost:
		w.remove(g)
		if n%2 == 0 {
			w.purge()
		}
	}
}

// runShortWhileCompacting lets the disk seem to lack one byte, whatever is removed. That must cost only the oldest file.
func (w *archiveWorld) runShortWhileCompacting(g *archivedGroup) {
	w.finishErasure()
	before := w.archivedFiles()
	if len(before) == 0 {
		return
	}
	w.compact(g)
	w.frozenFree, w.limits.MinFree, w.limits.Now = archiveCapacity/2, archiveCapacity/2+1, w.now
	w.reclaim()
	if len(before) > 1 && w.archive.Has(w.store.segments[0].number-uint64(len(w.store.retired.list))-1) {
		w.files.Fail(vfs.OpCreate, 1, vfs.ErrFileOpen)
		_ = w.store.Prepare() // the next call must link the segment
		w.files.ClearFaults()
	}
	for range 3 {
		w.settle()
	}
	w.frozenFree, w.limits.MinFree = 0, 0
	require.False(w, w.archive.Has(before[0].Segment))
	w.lose(1, before[0].Segment+1)
}

// seal ends the segment early, perhaps with a power cut. Afterwards no file but the log's older ones may have entries.
func (w *archiveWorld) seal(g *archivedGroup) {
	w.write(g, Write{})
	last := w.store.last().number
	if w.random.IntN(3) == 0 {
		w.files.StopAfter(w.random.IntN(15))
		_ = w.archive.SealIfOld(w.now.Add(time.Second), 0)
		w.files.Crash(vfs.Keep(w.random.IntN(3)))
		w.files.ClearFaults()
		w.open()
		return
	}
	for i := range time.Duration(2) {
		require.NoError(w, w.archive.SealIfOld(w.now.Add(1+i), 0))
		require.Equal(w, last+1, w.store.last().number, "only a segment with new records is sealed")
	}
	// The oldest file expires, and must not be recycled.
	if files := w.archivedFiles(); len(files) > 0 && !files[0].To.IsZero() {
		w.limits.Since = files[0].To.Add(1)
		for _, f := range files {
			w.lost[f.Segment] = w.lost[f.Segment] || f.To.Before(w.limits.Since)
		}
	}
	w.store.spares.reusing.Store(true)
	require.NoError(w, w.store.evictArchived(nil))
	w.limits.Since = time.Time{}
	for _, name := range w.names() {
		if strings.HasSuffix(name, spareSuffix) || name == segmentName(last+1)+segmentSuffix {
			file, err := w.files.OpenRead("/log/" + name)
			require.NoError(w, err)
			require.False(w, w.hasMark(file, [][]byte{g.mark}), "%s has old entries", name)
			require.NoError(w, file.Close())
		}
	}
}

// crash cuts the power during the log's background work.
func (w *archiveWorld) crash() {
	w.reclaim()
	w.files.StopAfter(w.random.IntN(25))
	_ = w.store.Prepare()
	w.files.Crash(vfs.Keep(w.random.IntN(3)))
	w.files.ClearFaults()
	w.open()
}

// skip appends a gap, which a new leader may remove again.
func (w *archiveWorld) skip(g *archivedGroup) {
	end := raft.LogID{Term: g.term, Index: g.last.Index + 1000}
	c := raft.Configuration{Voters: []raft.Peer{{ID: "a", Addr: "a:1"}}, SkipTo: end}
	w.writeExactly(g, Write{Entries: []raft.Entry{{Kind: raft.EntryConfiguration, Data: raft.EncodeConfiguration(c)}}})
	marker := g.log[len(g.log)-1]
	g.log = append(g.log, archivedEntry{raft.Entry{Index: end.Index, Term: end.Term, Kind: raft.EntryNoop}, marker.segments})
	g.log[len(g.log)-1].segments[1]++ // the reset may begin a new segment
	g.compacted, g.last = end, end
	w.write(g, Write{Reset: end})
	if w.random.IntN(2) == 0 {
		w.crash()
	}
	if w.random.IntN(2) == 0 {
		g.term++
		g.cut(marker.ID())
		g.compacted = g.last
		w.write(g, Write{Reset: g.last, Rewind: true})
	}
}

// remove replaces a group by a new one with the same name.
func (w *archiveWorld) remove(g *archivedGroup) {
	require.NoError(w, w.store.Remove(g.id, nil))
	w.removed = append(w.removed, g.mark)
	*g = *w.newGroup(g.id)
}

// purge must leave no byte of a removed group, even if it is interrupted.
func (w *archiveWorld) purge() {
	w.store.Purge()
	if w.random.IntN(2) == 0 {
		w.crash()
		w.store.Purge()
	}
	w.finishErasure()
	require.Empty(w, w.namesWithRemovedGroups())
}

func (w *archiveWorld) namesWithRemovedGroups() (names []string) {
	for _, name := range w.names() {
		file, err := w.files.OpenRead("/log/" + name)
		require.NoError(w, err)
		if w.hasRemovedGroup(file) {
			names = append(names, name)
		}
		require.NoError(w, file.Close())
	}
	return names
}

func (w *archiveWorld) hasRemovedGroup(file vfs.File) bool { return w.hasMark(file, w.removed) }

func (w *archiveWorld) hasMark(file vfs.File, marks [][]byte) bool {
	content, err := io.ReadAll(io.NewSectionReader(file, 0, archiveCapacity))
	require.NoError(w, err)
	return slices.ContainsFunc(marks, func(mark []byte) bool { return bytes.Contains(content, mark) })
}

func (w *archiveWorld) finishErasure() {
	w.settle()
	for range w.archivedFiles() {
		w.settle()
	}
}

func (w *archiveWorld) lose(from, before uint64) {
	for ; from < before; from++ {
		w.lost[from] = true
	}
}

func (w *archiveWorld) compactWithoutArchive(g *archivedGroup) {
	first := w.store.segments[0].number
	w.compact(g)
	w.settle()
	w.lose(first, w.store.segments[0].number)
}

func (w *archiveWorld) runEarlierRelease(g *archivedGroup) {
	first := w.store.segments[0].number
	require.NoError(w, w.store.Close())
	w.store = w.openWith(w.files, nil)
	if w.isHost {
		w.remove(g)
	}
	w.compactWithoutArchive(g)
	// A Host can't know which groups that release has removed, so it gives up its archive.
	if now := w.store.segments[0].number; w.isHost && now > first {
		w.lose(1, now)
	}
	require.NoError(w, w.store.Close())
	w.open()
}

// tightenLimit lowers one limit for a moment. The archive must then obey it, and give up no more than it has to.
func (w *archiveWorld) tightenLimit(g *archivedGroup) {
	w.write(g, Write{})
	w.finishErasure()
	w.limits.Now = w.now // the space of earlier evictions no longer counts
	before, usual := w.archivedFiles(), w.limits
	if len(before) == 0 {
		return
	}
	// The files from this one on are within the new limit.
	first := w.random.IntN(len(before))
	size := func(files []logarchive.File) (sum int64) {
		for _, f := range files {
			sum += f.Bytes
		}
		return sum
	}
	switch n := w.random.IntN(3); {
	// In a Host, a crash may leave a name that overstates its file's size.
	case n == 0 && !w.isHost:
		free, err := w.files.Free("/log")
		require.NoError(w, err)
		w.limits.MinFree = free + size(before[:first])
	case n == 1:
		w.limits.Since = before[first].To
		for first > 0 && (before[first-1].To.IsZero() || !before[first-1].To.Before(w.limits.Since)) {
			first--
		}
	default:
		w.limits.Bytes = size(before[first:])
	}
	require.NoError(w, w.store.Prepare())
	w.limits = usual
	require.Equal(w, before[first:], w.archivedFiles())
	w.lose(1, before[first].Segment)
}

func (w *archiveWorld) names() []string {
	names, err := w.files.List("/log")
	require.NoError(w, err)
	return names
}

func (w *archiveWorld) archivedFiles() (files []logarchive.File) {
	for _, name := range w.names() {
		if f, ok := logarchive.Parse(name); ok {
			files = append(files, f)
		}
	}
	return files
}

// readCopy opens a copy of the files as "inspect" does.
func (w *archiveWorld) readCopy(files *vfs.Mem) *logarchive.Archive {
	files.Kill()
	a := logarchive.ForReading()
	w.openWith(files, a)
	return a
}

func (w *archiveWorld) check() {
	a := w.readCopy(w.files.Clone())
	require.Empty(w, a.Verify())
	for _, g := range w.groups {
		h := a.History(g.id, g.compacted)
		require.NoError(w, h.Damage)
		w.checkHistory(g, h)
		w.checkReach(g, h.Parts[len(h.Parts)-1].Base.Index)
	}
}

// isLost reports whether a segment of the given range may be gone.
func (w *archiveWorld) isLost(first, last uint64) bool {
	for first <= last && !w.lost[first] {
		first++
	}
	return first <= last
}

// checkHistory requires all compacted entries whose segments must exist. Only a part before a hole may end with replaced ones.
func (w *archiveWorld) checkHistory(g *archivedGroup, h *logarchive.History) {
	want, found := map[raft.Index]raft.Entry{}, map[raft.LogID]bool{}
	for _, e := range g.log {
		want[e.Index] = e.Entry
	}
	for i, p := range h.Parts {
		previous, isReplaced := p.Base.Index, false
		require.NoError(w, h.Entries(p.Base.Index+1, p.Last, func(e *raft.Entry) error {
			model := want[e.Index]
			isRight := e.ID() == model.ID() && e.Time.Equal(model.Time) && bytes.Equal(e.Data, model.Data)
			mayBeReplaced := i < len(h.Parts)-1 && (e.Index > p.Committed || e.Kind == raft.EntryNoop)
			if (isRight && isReplaced) || (!isRight && !mayBeReplaced) || (e.Index != previous+1 && e.Kind != raft.EntryNoop) {
				return fmt.Errorf("entry %v of group %s is wrong, in the parts %v", e.ID(), g.id, h.Parts)
			}
			previous, isReplaced, found[e.ID()] = e.Index, !isRight, true
			return nil
		}))
		require.Equal(w, p.Last, previous)
	}
	for i, e := range g.log {
		// After a lost segment, the entry before a new part can't be told from a replaced one.
		next := g.log[min(i+1, len(g.log)-1)]
		if e.Index <= g.compacted.Index && !found[e.ID()] && !w.isLost(e.segments[0], max(e.segments[1], next.segments[1])) {
			w.Fatalf("entry %v of group %s was given up without a reason; the parts are %v", e.ID(), g.id, h.Parts)
		}
	}
}

// checkReach compares the member's status with base, the entry after which the files have no hole.
func (w *archiveWorld) checkReach(g *archivedGroup, base raft.Index) {
	reach := w.archive.Reach(g.id)
	require.GreaterOrEqual(w, base, g.installed.Index)
	require.NotZero(w, reach.Time)
	if reach.HasBase {
		require.LessOrEqual(w, base, reach.Base.Index, "the status claims too much")
	}
	for _, e := range g.log {
		if e.Index <= base && e.Time.After(reach.Time) {
			w.Fatalf("the status of group %s claims entry %d, but the files reach back to %d", g.id, e.Index, base)
		}
		if e.Index > g.installed.Index && !e.Time.IsZero() && e.Time.Before(reach.Time) && !w.isLost(e.segments[0], w.store.last().number) {
			w.Fatalf("the status of group %s leaves out entry %d", g.id, e.Index)
		}
	}
}

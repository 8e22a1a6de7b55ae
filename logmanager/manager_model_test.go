package logmanager_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// managerLog is a log in its simplest form: all entries since the last reset in a slice.
type managerLog struct {
	floor   raft.LogID // the last reset
	entries []raft.Entry
	base    raft.Index         // entries up to here are compacted
	known   raft.Configuration // in force at its index, from a snapshot
	hard    raft.HardState
}

func (l *managerLog) last() raft.LogID { return l.id(l.floor.Index + raft.Index(len(l.entries))) }

func (l *managerLog) id(i raft.Index) raft.LogID {
	if i == l.floor.Index {
		return l.floor
	}
	return l.entry(i).ID()
}

func (l *managerLog) entry(i raft.Index) *raft.Entry { return &l.entries[i-l.floor.Index-1] }

func (l *managerLog) truncate(i raft.Index) {
	l.entries = slices.Clone(l.entries[:i-l.floor.Index-1])
}

func (l *managerLog) reset(s raft.SnapshotMeta) {
	l.floor, l.entries, l.base, l.known = s.Last, nil, s.Last.Index, s.Configuration
	if s.Last.Term > l.hard.Term {
		l.hard = raft.HardState{Term: s.Last.Term}
	}
}

func (l *managerLog) clone() *managerLog {
	c := *l
	c.entries = slices.Clone(l.entries)
	return &c
}

// restarted returns the log with which a member continues that finds this log and the snapshot, and
// whether that differs from this log.
func (l *managerLog) restarted(s raft.SnapshotMeta) (c *managerLog, reset bool) {
	c = l.clone()
	c.known = s.Configuration
	if term, ok := c.termAt(s.Last.Index); !ok || term != s.Last.Term {
		c.reset(s)
		return c, true
	}
	return c, false
}

// termAt returns the term of an entry.
func (l *managerLog) termAt(i raft.Index) (raft.Term, bool) {
	if i < l.base || i > l.last().Index {
		return 0, false
	}
	return l.id(i).Term, true
}

// newestWithin scans the entries from the end.
func (l *managerLog) newestWithin(i raft.Index, term raft.Term) raft.LogID {
	for n := l.last().Index; n > l.base; n-- {
		if id := l.id(n); n <= i && id.Term <= term {
			return id
		}
	}
	return l.id(l.base)
}

// configurationAt scans the entries from the end, too.
func (l *managerLog) configurationAt(t require.TestingT, i raft.Index) raft.Configuration {
	for n := i; n > max(l.floor.Index, l.known.Index); n-- {
		if e := l.entry(n); e.Kind == raft.EntryConfiguration {
			c, err := raft.DecodeConfiguration(e.Index, e.Data)
			require.NoError(t, err)
			return c
		}
	}
	return l.known
}

// agrees returns up to which index l and m are the same.
func (l *managerLog) agrees(m *managerLog) raft.Index {
	i := max(l.floor.Index, m.floor.Index)
	if i > l.last().Index || i > m.last().Index || l.id(i) != m.id(i) {
		return min(l.floor.Index, m.floor.Index)
	}
	for i < l.last().Index && i < m.last().Index && sameEntry(*l.entry(i + 1), *m.entry(i + 1)) {
		i++
	}
	return i
}

func sameEntry(a, b raft.Entry) bool {
	return a.ID() == b.ID() && a.Kind == b.Kind && string(a.Data) == string(b.Data)
}

// write carries out a write, like a store.
func (l *managerLog) write(t require.TestingT, w logmanager.Write) {
	if w.HardState != nil {
		l.hard = *w.HardState
	}
	if w.Reset != (raft.LogID{}) {
		require.GreaterOrEqual(t, w.Reset.Index, l.base)
		require.LessOrEqual(t, w.Reset.Term, l.hard.Term)
		l.reset(raft.SnapshotMeta{Last: w.Reset})
	}
	if w.Truncate != 0 {
		require.Greater(t, w.Truncate, l.base)
		require.LessOrEqual(t, w.Truncate, l.last().Index, "a truncation of what is not there")
		l.truncate(w.Truncate)
	}
	for _, e := range w.Entries {
		require.Equal(t, l.last().Index+1, e.Index, "writes leave no gap")
		require.GreaterOrEqual(t, e.Term, l.last().Term)
		require.LessOrEqual(t, e.Term, l.hard.Term, "no entry of a term before the term itself")
		l.entries = append(l.entries, e)
	}
	require.LessOrEqual(t, w.Compact, l.last().Index, "a compaction of what is not there")
	l.base = max(l.base, w.Compact)
}

func (l *managerLog) stored() logmanager.Stored {
	s := logmanager.Stored{HardState: l.hard, Base: l.id(l.base), Last: l.last()}
	for _, e := range l.entries[l.base-l.floor.Index:] {
		if n := len(s.Runs); n == 0 || s.Runs[n-1].Term != e.Term {
			s.Runs = append(s.Runs, logmanager.Run{First: e.Index, Term: e.Term})
		}
		if e.Kind == raft.EntryConfiguration {
			s.Configurations = append(s.Configurations, e)
		}
	}
	return s
}

// managerWorld is a LogManager, the log that it must be equal to, and a disk that finishes writes at random
// times.
type managerWorld struct {
	manager *logmanager.LogManager
	log     *managerLog // what the LogManager must be equal to
	disk    *managerLog // what a crash would leave, at least

	snapshot raft.SnapshotMeta // the newest one, durable

	cache        int
	pendingWrite bool
	seq          uint64             // of the last write taken
	pending      []logmanager.Write // taken, and not on disk
	onDisk       uint64             // the last write on the disk
	reported     uint64             // by Written
	promises     []managerPromise
	handed       []shared
	made         int // entries, so that no two are the same
}

// managerPromise says that the log up to agrees and the hard state will be durable with write seq.
type managerPromise struct {
	seq    uint64
	agrees raft.Index // lowered by truncations
	hard   raft.HardState
}

// shared is a slice that the LogManager has returned, and a copy of its content.
type shared struct{ slice, was []raft.Entry }

const tailCache = 300

func (w *managerWorld) open(t *rapid.T) {
	var err error
	w.manager, err = logmanager.New(w.disk.stored(), w.snapshot, w.cache)
	require.NoError(t, err)
	w.log, w.pendingWrite = w.disk.restarted(w.snapshot)
	w.seq, w.onDisk, w.reported = 0, 0, 0
	w.pending, w.promises = nil, nil
	require.Equal(t, w.log.last().Index, w.manager.Durable())
}

func (w *managerWorld) make(t *rapid.T, n int) (list []raft.Entry) {
	last := w.log.last()
	for i := range n {
		term := raft.Term(rapid.Uint64Range(uint64(last.Term), uint64(w.log.hard.Term)).Draw(t, "term"))
		last = raft.LogID{Term: term, Index: last.Index + 1}
		size := rapid.IntRange(1, 120).Draw(t, "size")
		kind, data := raft.EntryCommand, fmt.Appendf(nil, "%*d", size, w.made+i)
		if rapid.IntRange(0, 4).Draw(t, "kind") == 0 {
			kind = raft.EntryConfiguration
			data = raft.EncodeConfiguration(raft.Configuration{
				Voters: []raft.Peer{{ID: raft.PeerID(fmt.Sprint("p", w.made+i)), Addr: "h:1"}},
				Origin: rapid.Uint32().Draw(t, "origin"),
			})
		}
		e, _ := raft.MakeEntry(nil, term, last.Index, kind, data)
		list = append(list, e)
	}
	w.made += n
	return list
}

func (w *managerWorld) remember(t *rapid.T, s []raft.Entry) {
	require.Equal(t, len(s), cap(s), "who appends to it must not write into the log")
	w.handed = append(w.handed, shared{s, slices.Clone(s)})
}

func (w *managerWorld) promise() {
	p := managerPromise{w.manager.Seq(), w.log.last().Index, w.log.hard}
	w.promises = append(w.promises, p)
}

func (w *managerWorld) append(t *rapid.T) {
	if w.log.hard.Term == 0 {
		w.setHardState(t)
	}
	list := w.make(t, rapid.IntRange(1, 5).Draw(t, "entries"))
	require.NoError(t, w.manager.Append(list...))
	w.log.entries = append(w.log.entries, list...)
	w.pendingWrite = true
	w.promise()
}

// appendBroken appends a configuration that can't be decoded. It and all entries after it are
// rejected.
func (w *managerWorld) appendBroken(t *rapid.T) {
	list := w.make(t, rapid.IntRange(1, 3).Draw(t, "entries"))
	n := rapid.IntRange(0, len(list)-1).Draw(t, "broken")
	list[n].Kind, list[n].Data = raft.EntryConfiguration, []byte("nonsense")
	require.Error(t, w.manager.Append(list...))
	w.log.entries = append(w.log.entries, list[:n]...)
	w.pendingWrite = w.pendingWrite || n > 0
}

func (w *managerWorld) truncate(t *rapid.T) {
	// Entries that a snapshot covers are committed.
	covered, last := max(w.log.base, w.snapshot.Last.Index), w.log.last().Index
	if covered >= last {
		return
	}
	i := drawIndex(t, "from", covered+1, last)
	w.manager.Truncate(i)
	w.log.truncate(i)
	w.pendingWrite = true // or was: what was not written yet has been pendingWrite before
	for n := range w.promises {
		w.promises[n].agrees = min(w.promises[n].agrees, i-1)
	}
	w.promise()
}

func (w *managerWorld) setHardState(t *rapid.T) {
	h := &w.log.hard
	if h.Vote == "" && h.Term > 0 && rapid.Bool().Draw(t, "vote") {
		h.Vote = "v"
	} else {
		*h = raft.HardState{Term: h.Term + raft.Term(rapid.IntRange(1, 3).Draw(t, "terms"))}
		if rapid.Bool().Draw(t, "campaign") {
			h.Vote = "me"
		}
	}
	w.manager.SetHardState(*h)
	w.pendingWrite = true
	w.promise()
}

func (w *managerWorld) take(t *rapid.T) {
	var one logmanager.Write
	before := w.manager.Seq()
	require.Equal(t, w.pendingWrite, w.manager.TakeWrite(&one))
	require.Equal(t, before, w.manager.Seq(), "what was promised rests on the write that was taken")
	if !w.pendingWrite {
		return
	}
	w.seq++
	w.pendingWrite = false
	require.Equal(t, w.seq, one.Seq)
	w.remember(t, one.Entries)
	w.pending = append(w.pending, one)
}

// sync makes the disk finish the next write.
func (w *managerWorld) sync(t require.TestingT) {
	if len(w.pending) == 0 {
		return
	}
	w.disk.write(t, w.pending[0])
	w.onDisk = w.pending[0].Seq
	w.pending = w.pending[1:]
}

func (w *managerWorld) written(t *rapid.T) {
	if w.onDisk == w.reported {
		return
	}
	w.reported = rapid.Uint64Range(w.reported+1, w.onDisk).Draw(t, "seq")
	w.manager.Written(w.reported)
}

func (w *managerWorld) release(t *rapid.T) {
	keep := raft.Index(rapid.Uint64Range(0, uint64(w.log.last().Index)+2).Draw(t, "keep"))
	if before := w.manager.FirstInMemory(); rapid.Bool().Draw(t, "evict") {
		w.manager.Evict(keep)
		require.Equal(t, max(before, min(keep, w.manager.Durable())+1), w.manager.FirstInMemory())
		return
	}
	w.manager.Release(keep)
	first, bytes := w.manager.FirstInMemory(), w.manager.CachedBytes()
	if bytes > w.cache { // there must be a reason to keep the oldest one
		needed := first > w.manager.Durable()
		wanted := first > keep && bytes <= 2*w.cache
		unwritten := w.pendingWrite && first > w.disk.agrees(w.log)
		require.True(t, needed || wanted || unwritten, "%d bytes, first is %d", bytes, first)
	}
}

// save takes a snapshot of durable entries.
func (w *managerWorld) save(t *rapid.T) {
	low, high := max(w.snapshot.Last.Index, w.log.base), w.manager.Durable()
	if low >= high {
		return
	}
	i := drawIndex(t, "cut", low+1, high)
	w.snapshot = raft.SnapshotMeta{
		Last: w.log.id(i), Configuration: w.manager.ConfigurationAt(i).Clone(),
	}
}

// install publishes a leader's snapshot and, unless the machine crashes first, resets the log to
// it. The log may have some of its entries, all of them, or others in their place.
func (w *managerWorld) install(t *rapid.T) {
	low := max(w.snapshot.Last.Index, w.log.base)
	id := raft.LogID{Index: drawIndex(t, "index", low+1, w.log.last().Index+5)}
	from := max(w.snapshot.Last.Term, w.log.id(w.log.base).Term, 1)
	to := max(from, w.log.hard.Term) + 1
	id.Term = raft.Term(rapid.Uint64Range(uint64(from), uint64(to)).Draw(t, "term"))
	voter := raft.Peer{ID: raft.PeerID(fmt.Sprint("s", w.made)), Addr: "h:1"}
	w.made++
	w.snapshot = raft.SnapshotMeta{
		Last: id,
		Configuration: raft.Configuration{Index: id.Index, Voters: []raft.Peer{voter},
			Origin: rapid.Uint32().Draw(t, "origin")},
	}
	if rapid.IntRange(0, 4).Draw(t, "stop") == 0 {
		w.reopen(t)
		return
	}
	w.manager.Reset(w.snapshot)
	w.log.reset(w.snapshot)
	w.pendingWrite = true
	for n := range w.promises {
		w.promises[n].agrees = min(w.promises[n].agrees, id.Index)
	}
	w.promise()
}

func (w *managerWorld) compact(t *rapid.T) {
	to := drawIndex(t, "to", 0, min(w.snapshot.Last.Index, w.manager.Durable()))
	w.manager.Compact(to)
	if to > w.log.base {
		w.log.base, w.pendingWrite = to, true
		w.promise()
	}
}

func (w *managerWorld) read(t *rapid.T) {
	last := w.log.last().Index
	lo := raft.Index(rapid.Uint64Range(0, uint64(last)+2).Draw(t, "lo"))
	hi := raft.Index(rapid.Uint64Range(0, uint64(last)+2).Draw(t, "hi"))
	most := rapid.IntRange(0, 600).Draw(t, "most")
	got := w.manager.Entries(lo, hi, most)
	hi = min(hi, last)
	if lo < w.manager.FirstInMemory() || lo > hi {
		require.Empty(t, got)
		return
	}
	require.NotEmpty(t, got, "at least one")
	bytes := 0
	for i, e := range got {
		require.True(t, sameEntry(*w.log.entry(lo + raft.Index(i)), e))
		bytes += e.FrameBytes()
	}
	require.True(t, len(got) == 1 || bytes <= most, "%d bytes in %d entries", bytes, len(got))
	if next := lo + raft.Index(len(got)); next <= hi {
		bytes += w.log.entry(next).FrameBytes()
		require.Greater(t, bytes, most, "one more had room")
	}
	w.remember(t, got)
}

// restart continues with what is on disk.
func (w *managerWorld) restart(t *rapid.T) {
	crashed, _ := w.disk.restarted(w.snapshot)
	require.LessOrEqual(t, w.manager.Durable(), crashed.agrees(w.log))
	w.reopen(t)
}

// reopen opens what is on disk, which may include writes in flight.
func (w *managerWorld) reopen(t *rapid.T) {
	for range rapid.IntRange(0, len(w.pending)).Draw(t, "survive") {
		w.sync(t)
	}
	// A store may keep more entries than it must.
	w.disk.base = drawIndex(t, "base", w.disk.floor.Index, w.disk.base)
	w.open(t)
}

func (w *managerWorld) check(t *rapid.T) {
	l, manager := w.log, w.manager
	require.Equal(t, l.last(), manager.Last())
	require.Equal(t, l.base+1, manager.First())
	require.Equal(t, l.hard, manager.HardState())
	require.Equal(t, l.configurationAt(t, l.last().Index), *manager.Configuration())
	for i := max(l.base, l.known.Index); i <= l.last().Index; i++ {
		require.Equal(t, l.configurationAt(t, i), *manager.ConfigurationAt(i), "at index %d", i)
	}
	for i := raft.Index(0); i <= l.last().Index+2; i++ {
		want, ok := l.termAt(i)
		got, has := manager.TermAt(i)
		require.Equal(t, ok, has, "index %d", i)
		require.Equal(t, want, got, "index %d", i)
		for term := raft.Term(0); term <= l.last().Term+1; term++ {
			require.Equal(t, l.newestWithin(i, term), manager.NewestWithin(i, term), "%d/%d", term, i)
		}
	}
	bytes := 0
	for i := manager.FirstInMemory(); i <= l.last().Index; i++ {
		bytes += l.entry(i).FrameBytes()
	}
	require.Equal(t, bytes, manager.CachedBytes())
	require.LessOrEqual(t, manager.FirstInMemory(), manager.Durable()+1, "what is not durable is in memory")
	w.checkDurable(t)
	for _, h := range w.handed {
		for i := range h.slice {
			require.True(t, sameEntry(h.was[i], h.slice[i]), "a slice that was handed out changed")
		}
	}
}

// checkDurable checks the write-number rule: whenever the machine crashes, and whatever writes in
// flight reach the disk, the log is there up to Durable, and so is every promise that was made.
func (w *managerWorld) checkDurable(t *rapid.T) {
	manager := w.manager
	require.Equal(t, w.reported, manager.WrittenSeq())
	disk := w.disk.clone()
	var crashed *managerLog
	for i := -1; i < len(w.pending); i++ {
		if i >= 0 {
			disk.write(t, w.pending[i])
		}
		crashed, _ = disk.restarted(w.snapshot)
		require.LessOrEqual(t, manager.Durable(), crashed.agrees(w.log), "after %d writes more", i+1)
		for _, p := range w.promises {
			if p.seq <= manager.WrittenSeq() {
				require.LessOrEqual(t, p.agrees, crashed.agrees(w.log))
				require.LessOrEqual(t, p.hard.Term, crashed.hard.Term)
				if p.hard.Term == crashed.hard.Term && p.hard.Vote != "" {
					require.Equal(t, p.hard.Vote, crashed.hard.Vote)
				}
			}
		}
	}
	for _, p := range w.promises {
		if p.seq <= manager.WrittenSeq() {
			require.GreaterOrEqual(t, manager.Durable(), p.agrees, "durable is known to be")
		}
	}
	if !w.pendingWrite {
		require.Equal(t, w.log.last(), crashed.last(), "the writes make up the log")
		require.Equal(t, w.log.last().Index, crashed.agrees(w.log))
		require.Equal(t, w.log.hard, crashed.hard)
	}
}

func TestLogManagerEqualsModel(t *testing.T) {
	slow.Test(t)
	rapid.Check(t, func(t *rapid.T) {
		w := &managerWorld{
			disk:  &managerLog{},
			cache: rapid.SampledFrom([]int{0, tailCache, 1 << 20}).Draw(t, "cache"),
		}
		w.open(t)
		t.Repeat(map[string]func(*rapid.T){
			"append": w.append, "append more": w.append, "append broken": w.appendBroken,
			"truncate": w.truncate, "hard state": w.setHardState,
			"take": w.take, "take again": w.take, "sync": func(t *rapid.T) { w.sync(t) },
			"written": w.written, "release": w.release, "read": w.read, "restart": w.restart,
			"save": w.save, "compact": w.compact, "install": w.install,
			"": w.check,
		})
	})
}

package enumerate

import (
	"errors"
	"flag"
	"fmt"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

var deep = flag.Bool("deep", false, "a second loss of power at each step of every recovery")

// walk runs a member through its life, and at each moment tries all states that a loss of power
// could leave.
type walk struct {
	files *vfs.Watch
	*disk
	// sure is what the member has acknowledged. maybe is what the operation in progress may have led
	// to, completely or in part.
	sure  content
	maybe []content

	seen map[uint64]bool // states that were tried with this sure and maybe

	step           string
	moments        int
	states, nested int
	selected       int   // moments with too many changes to try every subset
	failure        error // the first one; nothing is tried afterwards
}

// look is called before each operation that changes something.
func (w *walk) look(op vfs.Op, name string) {
	if w.failure != nil {
		return
	}
	w.moments++
	full := 10
	if *deep {
		full = 14
	}
	complete := w.files.PowerLosses(full, w.seen, func(after *vfs.Mem, kept string) {
		if w.failure != nil {
			return
		}
		w.states++
		if err := w.recover(after, *deep || w.states%8 == 0); err != nil {
			w.failure = fmt.Errorf("%s: power lost before %v %s, changes kept: %s: %w",
				w.step, op, name, kept, err)
		}
	})
	if !complete {
		w.selected++
	}
}

// recover starts the member on what is left. It must have everything that is sure, and nothing that
// was never written. What it has shown once it must keep: if the power fails again at once, and
// after it has continued. With nested, the power also fails at each step of the recovery.
func (w *walk) recover(after *vfs.Mem, nested bool) (err error) {
	files, tried := &vfs.Watch{Mem: after, Skip: w.files.Skip}, map[uint64]bool{}
	if nested {
		files.Before = func(op vfs.Op, name string) {
			after.PowerLosses(5, tried, func(again *vfs.Mem, kept string) {
				w.nested++
				if _, e := w.open(again); e != nil && err == nil {
					err = fmt.Errorf("recovery, power lost before %v %s, changes kept: %s: %w", op, name, kept, e)
				}
			})
		}
	}
	d, found := w.open(files)
	files.Before = nil
	if err = errors.Join(err, found); err != nil {
		return err
	}
	seen := w.sure
	for _, c := range w.maybe {
		if d.differs(&c) == "" {
			seen = c
		}
	}
	if err := checkKept(after, &seen, "at once"); err != nil {
		return err
	}
	if err := errors.Join(d.write(), d.tidy()); err != nil {
		return err
	}
	return checkKept(after, &seen, "after the member has continued")
}

// open starts the member. What it has must be sure, or one of maybe.
func (w *walk) open(files vfs.FS) (*disk, error) {
	d, err := start(files)
	if err != nil {
		return nil, err
	}
	why := d.differs(&w.sure)
	for i := 0; why != "" && i < len(w.maybe); i++ {
		if d.differs(&w.maybe[i]) == "" {
			why = ""
		}
	}
	if why != "" {
		return nil, errors.New(why)
	}
	return d, nil
}

// checkKept starts the member again, after another loss of power that leaves only what was synced.
func checkKept(files *vfs.Mem, seen *content, when string) error {
	again := files.Clone()
	again.Crash(vfs.KeepNone)
	d, err := start(again)
	if err == nil {
		if why := d.differs(seen); why != "" {
			err = errors.New(why)
		}
	}
	if err != nil {
		return fmt.Errorf("power lost again %s: %w", when, err)
	}
	return nil
}

// expect sets what the member must have from now on, and what it may have instead.
func (w *walk) expect(sure content, maybe ...content) {
	w.sure, w.maybe, w.seen = sure, maybe, map[uint64]bool{}
}

// commit carries out the tail's write. Then the member must have next, whose entries from first on
// are new. The parts of a write take effect in order.
func (w *walk) commit(t *testing.T, next content, first raft.Index) {
	maybe := []content{{next.hard, w.sure.log}}
	for i := first - 1; i <= next.last(); i++ {
		maybe = append(maybe, content{next.hard, next.log[:i]})
	}
	w.expect(w.sure, maybe...)
	require.NoError(t, w.write())
	w.expect(next)
	w.look(vfs.OpList, "the next step")
}

func (w *walk) vote(t *testing.T, term raft.Term, vote raft.PeerID) {
	w.step = fmt.Sprintf("vote for %s in term %d", vote, term)
	hard := raft.HardState{Term: term, Vote: vote}
	w.tail.SetHardState(hard)
	w.commit(t, content{hard, w.sure.log}, w.sure.last()+1)
}

// append adds entries of these sizes. They replace those from first on.
func (w *walk) append(t *testing.T, first raft.Index, sizes ...int) {
	w.step = fmt.Sprintf("append entries from %d on, of sizes %v", first, sizes)
	next := content{w.sure.hard, slices.Clone(w.sure.log[:first-1])}
	if first <= w.sure.last() {
		w.tail.Truncate(first)
	}
	for _, size := range sizes {
		e := entry(next.hard.Term, next.last()+1, size)
		require.NoError(t, w.tail.Append(e))
		next.log = append(next.log, e)
	}
	w.commit(t, next, first)
}

func (w *walk) more(t *testing.T, sizes ...int) { w.append(t, w.sure.last()+1, sizes...) }

// save takes a snapshot up to i, with a file that the state machine has not synced, and compacts
// the log up to keep.
func (w *walk) save(t *testing.T, i, keep raft.Index) {
	w.step = fmt.Sprintf("snapshot up to %d", i)
	out, err := w.snapshots.Create(
		raft.SnapshotMeta{Last: w.sure.id(i), Configuration: configuration()})
	require.NoError(t, err)
	_, err = out.Write(w.sure.state(i))
	require.NoError(t, err)
	name := fmt.Sprintf("d/table-%d", i)
	table, err := w.files.Create(name)
	require.NoError(t, err)
	_, err = table.WriteAt(make([]byte, 700), 30)
	require.NoError(t, errors.Join(err, table.Close(), out.AddFile("table", name)))
	w.newest, err = out.Commit()
	require.NoError(t, err)
	require.NoError(t, w.files.Remove(name))
	w.step = fmt.Sprintf("compact up to %d", keep)
	w.tail.Compact(keep)
	w.commit(t, w.sure, w.sure.last()+1)
	require.NoError(t, w.tidy())
}

// install installs a leader's snapshot that covers its whole log. That may be longer than this
// member's log, a part of it, or contradict it. When the snapshot is published, all that it covers
// is acknowledged.
func (w *walk) install(t *testing.T, leader []raft.Entry) {
	next := content{w.sure.hard, leader}
	last := next.id(next.last())
	w.step = fmt.Sprintf("install %v in a log that ends at %v", last, w.tail.Last())
	source, err := snapshots(vfs.NewMem(source()), "s")
	require.NoError(t, err)
	out, err := source.Create(raft.SnapshotMeta{Last: last, Configuration: configuration()})
	require.NoError(t, err)
	_, err = out.Write(next.state(last.Index))
	require.NoError(t, err)
	meta, err := out.Commit()
	require.NoError(t, err)

	if term, ok := w.tail.TermAt(last.Index); ok && term == last.Term {
		next = w.sure
	}
	w.expect(w.sure, next)
	w.newest = copySnapshot(t, source, w.snapshots, meta)
	w.expect(next)
	if w.tail.Last() != w.sure.id(w.sure.last()) {
		w.tail.Reset(meta)
	}
	w.commit(t, next, next.last()+1)
	require.NoError(t, w.tidy())
}

func copySnapshot(t *testing.T, from, to *snapshot.Files,
	meta raft.SnapshotMeta) raft.SnapshotMeta {
	in, err := to.Install(meta)
	require.NoError(t, err)
	for request, ok := in.NextRequest(); ok; request, ok = in.NextRequest() {
		reply, err := from.Serve(0, request, nil)
		require.NoError(t, err)
		require.NoError(t, in.HandleReply(request, reply))
	}
	got, err := in.Commit()
	require.NoError(t, errors.Join(err, in.Close()))
	return got
}

func (w *walk) restart(t *testing.T) {
	w.step = "restart"
	var err error
	if w.disk != nil {
		require.NoError(t, errors.Join(w.log.Close(), w.snapshots.Close()))
	}
	w.disk, err = start(w.files)
	require.NoError(t, err)
}

// leader returns the first n entries of the log, followed by more entries of a later term.
func (w *walk) leader(n raft.Index, term raft.Term, more int) []raft.Entry {
	log := slices.Clone(w.sure.log[:n])
	for range more {
		log = append(log, entry(term, raft.Index(len(log))+1, 20))
	}
	return log
}

// live is the life of a member: everything that it does to its disk, with entries that end at,
// before and after the ends of sectors, batches and segments.
func live(t *testing.T, skip func(op vfs.Op, name string) bool) *walk {
	w := &walk{files: &vfs.Watch{Mem: vfs.NewMem(source()), Skip: skip}, seen: map[uint64]bool{}}
	w.files.Before = w.look
	w.restart(t)
	w.vote(t, 1, "p1")
	w.more(t, 0, 440, 441, 442)
	w.more(t, 1500) // begins a segment
	w.save(t, 4, 3)
	w.more(t, 1900, 60)
	w.vote(t, 2, "p2")
	w.append(t, 6, 500, 20)
	w.save(t, 7, 7)
	w.vote(t, 4, "p3")
	w.install(t, w.leader(7, 3, 5))
	w.more(t, 100, 900)
	w.restart(t)
	w.install(t, w.leader(13, 0, 0)) // the log has it
	w.more(t, 1800)
	w.vote(t, 6, "p2")
	w.install(t, w.leader(14, 5, 1)) // instead of entry 15
	w.more(t, 30)
	w.save(t, 16, 14)
	w.restart(t)
	w.more(t, 2500)
	return w
}

func TestEveryCrashState(t *testing.T) {
	slow.Test(t)
	w := live(t, nil)
	require.NoError(t, w.failure)
	t.Logf("%d moments, %d states after a loss of power, %d more during recovery; %d moments with "+
		"too many changes to try every subset", w.moments, w.states, w.nested, w.selected)
	require.Greater(t, w.states, 1500)
}

// TestMissingSync: the enumeration finds each sync that is left out. Otherwise it would prove
// nothing.
func TestMissingSync(t *testing.T) {
	slow.Test(t)
	names := func(ops []vfs.Op, pattern string) func(vfs.Op, string) bool {
		return func(op vfs.Op, name string) bool {
			ok, err := path.Match(pattern, name)
			return err == nil && ok && slices.Contains(ops, op)
		}
	}
	file, dir := []vfs.Op{vfs.OpSync, vfs.OpSyncData}, []vfs.Op{vfs.OpSyncDir}
	for what, skip := range map[string]func(vfs.Op, string) bool{
		"of the log's segments":              names(file, "d/log/*.seg"),
		"of new segments":                    names(file, "d/log/*.new"),
		"of the log's directory":             names(dir, "d/log"),
		"of a snapshot's manifest":           names(file, "d/snapshot/*/manifest"),
		"of a snapshot's stream":             names(file, "d/snapshot/*/state"),
		"of files that are linked":           names(file, "d/snapshot/*/file-*"),
		"of the directory of a new snapshot": names(dir, "d/snapshot/*"),
		"of the directory of all snapshots":  names(dir, "d/snapshot"),
	} {
		t.Run(what, func(t *testing.T) {
			w := live(t, skip)
			require.Error(t, w.failure)
			t.Logf("after %d states: %v", w.states, w.failure)
		})
	}
}

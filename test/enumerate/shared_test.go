package enumerate

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// groupContent is what a log must have of one group.
type groupContent struct {
	content
	compacted raft.Index // entries up to here may be missing
	note      string     // of its tombstone; empty: it has none
}

type groups map[raft.GroupID]groupContent

func (g groups) with(id raft.GroupID, c groupContent) groups {
	next := maps.Clone(g)
	next[id] = c
	return next
}

// preparedStore is a log of either version.
type preparedStore interface {
	logmanager.Store
	Prepare() error
}

// check returns how a store differs from the groups.
func (g groups) check(s preparedStore) error {
	for _, id := range slices.Sorted(maps.Keys(g)) {
		want := g[id]
		got, err := s.Load(id)
		if err != nil {
			return err
		}
		var note []byte
		if shared, ok := s.(*logmanager.Shared); ok {
			note, _ = shared.Tombstone(id)
		}
		if got.HardState != want.hard || got.Last != want.id(want.last()) || string(note) != want.note ||
			got.Base.Index > want.compacted || got.Base != want.id(got.Base.Index) {
			return fmt.Errorf("group %s has entries after %v up to %v, %v and note %q; want up to %d",
				id, got.Base, got.Last, got.HardState, note, want.last())
		}
		read, err := s.Read(id, got.Base.Index+1, got.Last.Index, 1<<20, nil)
		if !slices.EqualFunc(read, want.log[got.Base.Index:], func(a, b raft.Entry) bool {
			return a.ID() == b.ID() && slices.Equal(a.Data, b.Data)
		}) {
			return errors.Join(fmt.Errorf("group %s has other entries", id), err)
		}
	}
	return nil
}

// logWalk is a walk for a log alone, with several groups.
type logWalk struct {
	t     *testing.T
	files *vfs.Watch
	open  func(vfs.FS) (preparedStore, error)
	log   preparedStore

	// allowed[0] is acknowledged. The operation in progress may have led to one of the others.
	allowed []groups
	seen    map[uint64]bool

	states, selected int
	failure          error
}

func newLogWalk(t *testing.T, open func(vfs.FS) (preparedStore, error)) *logWalk {
	w := &logWalk{t: t, files: &vfs.Watch{Mem: vfs.NewMem(source())}, open: open}
	w.files.Before = w.look
	w.expect(groups{})
	w.restart()
	return w
}

func (w *logWalk) expect(allowed ...groups) { w.allowed, w.seen = allowed, map[uint64]bool{} }

func (w *logWalk) look(op vfs.Op, name string) {
	if w.failure != nil {
		return
	}
	if !w.files.PowerLosses(12, w.seen, func(after *vfs.Mem, kept string) {
		w.states++
		if err := w.recover(after); err != nil && w.failure == nil {
			w.failure = fmt.Errorf("power lost before %v %s, changes kept: %s: %w", op, name, kept, err)
		}
	}) {
		w.selected++
	}
}

// recover opens what is left, for some states with another loss of power at each step of that. What
// the log then shows it must keep while it writes, reclaims, and loses power again.
func (w *logWalk) recover(after *vfs.Mem) (nested error) {
	files, tried := &vfs.Watch{Mem: after}, map[uint64]bool{}
	if *deep || w.states%16 == 0 {
		files.Before = func(vfs.Op, string) {
			after.PowerLosses(4, tried, func(again *vfs.Mem, _ string) {
				_, _, err := w.find(again, w.allowed...)
				nested = errors.Join(nested, err)
			})
		}
	}
	log, found, err := w.find(files, w.allowed...)
	files.Before = nil
	if err != nil || nested != nil {
		return errors.Join(err, nested)
	}
	hard := raft.HardState{Term: 1}
	err = log.Write([]logmanager.Write{{Group: "later", HardState: &hard}})
	for shared, more := log.(*logmanager.Shared); more && err == nil; {
		_, more, err = shared.Reclaim()
	}
	if err := errors.Join(err, log.Prepare()); err != nil {
		return err
	}
	after.Crash(vfs.KeepNone)
	_, _, err = w.find(after, found.with("later", groupContent{content: content{hard: hard}}))
	return err
}

// find opens a log, and returns which of the allowed contents it has.
func (w *logWalk) find(files vfs.FS, allowed ...groups) (preparedStore, groups, error) {
	log, err := w.open(files)
	if err != nil {
		return nil, nil, err
	}
	for _, g := range slices.Backward(allowed) {
		if err = g.check(log); err == nil {
			return log, g, nil
		}
	}
	return nil, nil, err
}

// do runs an operation that takes a group through these states.
func (w *logWalk) do(id raft.GroupID, states []groupContent, operation func() error) {
	sure := w.allowed[0]
	allowed := []groups{sure.with(id, sure[id])}
	for _, c := range states {
		allowed = append(allowed, sure.with(id, c))
	}
	w.expect(allowed...)
	require.NoError(w.t, operation())
	w.expect(allowed[len(states)])
	w.look(vfs.OpList, "the next step")
}

// append has a group vote in a new term, and replace its last entries with some of these sizes.
func (w *logWalk) append(id raft.GroupID, replaced raft.Index, sizes ...int) {
	c := w.allowed[0][id]
	c.note = ""
	states := []groupContent{c}
	c.hard = raft.HardState{Term: c.hard.Term + 1, Vote: "p1"}
	states = append(states, c)
	c.log = slices.Clone(c.log[:c.last()-replaced])
	states = append(states, c)
	write := logmanager.Write{Group: id, HardState: &c.hard, Truncate: c.last() + 1}
	for _, size := range sizes {
		e := entry(c.hard.Term, c.last()+1, size)
		c.log, write.Entries = append(c.log, e), append(write.Entries, e)
		states = append(states, c)
	}
	w.do(id, states, func() error { return w.log.Write([]logmanager.Write{write}) })
}

// compact leaves a group that many entries.
func (w *logWalk) compact(id raft.GroupID, left raft.Index) {
	c := w.allowed[0][id]
	c.compacted = c.last() - left
	w.do(id, []groupContent{c}, func() error {
		err := w.log.Write([]logmanager.Write{{Group: id, Compact: c.compacted}})
		return errors.Join(err, w.log.Prepare())
	})
}

func (w *logWalk) remove(id raft.GroupID) {
	w.do(id, []groupContent{{note: "gone"}}, func() error {
		return w.log.(*logmanager.Shared).Remove(id, []byte("gone"))
	})
}

// reclaim does one step, which must change no group.
func (w *logWalk) reclaim() (more bool) {
	_, more, err := w.log.(*logmanager.Shared).Reclaim()
	require.NoError(w.t, errors.Join(err, w.log.Prepare()))
	return more
}

// beginMove fills the log with garbage until a move has begun that takes several steps.
func (w *logWalk) beginMove() {
	for !w.reclaim() {
		allowed, c := w.allowed[0], w.allowed[0]["busy"]
		c.compacted++
		c.log = append(c.log, entry(0, c.compacted, 1000))
		w.files.Before = nil // appends have their own steps
		require.NoError(w.t, w.log.Write([]logmanager.Write{
			{Group: "busy", Entries: c.log[c.compacted-1:], Compact: c.compacted},
		}))
		require.NoError(w.t, w.log.Prepare())
		w.files.Before = w.look
		w.expect(allowed.with("busy", c))
	}
}

func (w *logWalk) finishMoves() {
	for w.reclaim() {
	}
}

func (w *logWalk) restart() {
	w.files.Kill()
	var err error
	w.log, err = w.open(w.files)
	require.NoError(w.t, err)
}

func sharedWalk(t *testing.T) *logWalk {
	return newLogWalk(t, func(files vfs.FS) (preparedStore, error) {
		return logmanager.OpenShared(files, "log", logmanager.SegmentOptions{
			Peer: "p1", Salt: 1, FirstSegmentBytes: 2048, MaxSegmentBytes: 2048,
		})
	})
}

// TestEveryCrashStateOfASharedLog: a group is moved in several steps, across segments, and after
// the first step something else happens to it.
func TestEveryCrashStateOfASharedLog(t *testing.T) {
	slow.Test(t)
	for name, meanwhile := range map[string]func(w *logWalk){
		"append":   func(w *logWalk) { w.append("large", 0, 100) },
		"truncate": func(w *logWalk) { w.append("large", 3, 300, 300) },
		"compact":  func(w *logWalk) { w.compact("large", 3) },
		"restart":  (*logWalk).restart,
		"purge": func(w *logWalk) {
			w.append("secret", 0, 100)
			w.remove("secret")
			require.True(w.t, w.log.(*logmanager.Shared).Purge())
		},
		"remove and create again": func(w *logWalk) {
			w.remove("large")
			w.append("large", 0, 200, 500)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := sharedWalk(t)
			w.append("small", 0, 10, 20)
			w.append("large", 0, 400, 410, 420, 430)
			w.beginMove()
			meanwhile(w)
			w.finishMoves()
			w.remove("small")
			w.compact("large", 1) // the beginning of the copy goes
			w.append("small", 0, 30)
			require.NoError(t, w.failure)
			require.Zero(t, w.selected, "moments at which not every subset was tried")
			require.Greater(t, w.states, 100)
			t.Logf("%d states", w.states)
		})
	}
}

// TestUnsafeMoves: the enumeration finds a move that is not atomic, or not durable in time.
func TestUnsafeMoves(t *testing.T) {
	for name, move := range map[string]func(w *logWalk){
		"by a reset and an append": func(w *logWalk) {
			c := w.allowed[0]["g"]
			require.NoError(w.t, w.log.Write([]logmanager.Write{
				{Group: "g", Reset: c.id(1), Entries: c.log[1:]},
			}))
		},
		"without a sync": func(w *logWalk) {
			w.beginMove()
			w.files.Skip = func(op vfs.Op, name string) bool {
				return op == vfs.OpSyncData && path.Ext(name) != ""
			}
			w.finishMoves()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := sharedWalk(t)
			w.append("g", 0, 10, 400, 410, 420, 430)
			w.compact("g", 4)
			require.NoError(t, w.failure)
			move(w)
			require.Error(t, w.failure)
		})
	}
}

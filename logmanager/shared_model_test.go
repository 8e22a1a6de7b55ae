package logmanager_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// sharedLife is a shared log beside its model.
type sharedLife struct {
	*logmanager.Shared
	t       *testing.T
	files   *vfs.Mem
	options logmanager.SegmentOptions
	model   *model
	removed map[raft.GroupID]string
}

func newSharedLife(t *testing.T, o logmanager.SegmentOptions) *sharedLife {
	l := &sharedLife{
		t: t, files: vfs.NewMem(source(1)), options: o, model: newModel(),
		removed: map[raft.GroupID]string{},
	}
	require.NoError(t, l.restart())
	return l
}

func (l *sharedLife) restart() (err error) {
	l.files.Crash(vfs.KeepNone)
	l.Shared, err = logmanager.OpenShared(l.files, "log", l.options)
	return err
}

// retry repeats a call that lacked space, with a step of reclaiming in between.
func (l *sharedLife) retry(call func() error) {
	err := call()
	for ; errors.Is(err, logmanager.ErrAgain); err = call() {
		l.step()
	}
	require.NoError(l.t, err)
}

func (l *sharedLife) write(batch ...logmanager.Write) {
	batch = l.Admit(batch, func(_ *logmanager.Write, err error) { l.t.Fatal(err) })
	l.retry(func() error { return l.Write(batch) })
	l.model.apply(batch...)
	for _, w := range steps(batch) {
		delete(l.removed, w.Group)
	}
}

// next returns a write that appends entries of these sizes.
func (l *sharedLife) next(id raft.GroupID, sizes ...int) logmanager.Write {
	w, g := logmanager.Write{Group: id}, l.model.group(id)
	if g.hard.Term == 0 {
		w.HardState = hard(1, "p1")
	}
	for n, size := range sizes {
		i := g.last() + 1 + raft.Index(n)
		data := fmt.Sprintf("%-*s", size, fmt.Sprintf("<%s %d>", id, i))
		w.Entries = append(w.Entries, entry(max(g.hard.Term, 1), i, data))
	}
	return w
}

// churn has the group "busy" write entries and compact them at once.
func (l *sharedLife) churn(writes, size int) {
	for range writes {
		w := l.next("busy", size)
		w.Compact = w.Entries[0].Index
		l.write(w)
	}
}

func (l *sharedLife) remove(id raft.GroupID, note string) {
	l.retry(func() error { return l.Remove(id, []byte(note)) })
	delete(l.model.groups, id)
	l.removed[id] = note
}

func (l *sharedLife) step() (snapshot []raft.GroupID, more bool) {
	snapshot, more, err := l.Reclaim()
	require.NoError(l.t, err)
	return snapshot, more
}

func (l *sharedLife) reclaim() (snapshot []raft.GroupID) {
	for more := true; more; {
		snapshot, more = l.step()
	}
	require.NoError(l.t, l.Prepare())
	return snapshot
}

func (l *sharedLife) check() {
	l.t.Helper()
	diff, err := l.model.differs(l, slices.Sorted(maps.Keys(l.model.groups))...)
	require.NoError(l.t, err)
	require.Empty(l.t, diff)
	require.Equal(l.t, slices.Sorted(maps.Keys(l.removed)), l.Removed())
	for id, want := range l.removed {
		note, _ := l.Tombstone(id)
		require.Equal(l.t, want, string(note))
		require.NotContains(l.t, l.Groups(), id)
	}
}

// TestSharedEqualsModel: groups write, are removed and come back, between the steps of moves and
// between restarts, on a disk that is full now and then.
func TestSharedEqualsModel(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(25) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l, rng := newSharedLife(t, options()), source(seed)
			if seed%2 == 0 {
				l.files.UseWindowsRules()
			}
			if seed%3 == 0 {
				l.files.UseDirectWrites(1024)
			}
			for i := range 300 {
				id := raft.GroupID(fmt.Sprint("quiet", rng.IntN(3)))
				if rng.IntN(10) == 0 {
					l.files.Fail([]vfs.Op{vfs.OpWrite, vfs.OpCreate}[i%2], 1+rng.IntN(2), vfs.ErrNoSpace)
				}
				switch n := rng.IntN(60); {
				case n == 0:
					l.remove(id, fmt.Sprint(i))
				case n < 4:
					l.files.ClearFaults()
					require.NoError(t, errors.Join(l.Prepare(), l.restart()))
					l.check()
				case n < 7:
					l.write(randomCall(rng, l.model)...)
				case n < 16:
					l.write(randomWrite(rng, l.model.group(id), id))
					l.check()
				case n < 35:
					l.churn(2, 1200)
				default:
					l.step()
				}
			}
			l.files.ClearFaults()
			l.reclaim()
			l.check()
			u := l.Usage()
			require.LessOrEqual(t, u.Bytes, 3*(u.LiveBytes+300*int64(u.Groups))+5*4096)
		})
	}
}

package store

import (
	"errors"
	"log/slog"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

func newCounter(t *testing.T) *Store {
	typ, err := statetype.New(reflect.TypeFor[int](), statetype.Options{Atomic: true})
	require.NoError(t, err)
	return New(typ)
}

func requireCount(t *testing.T, s *Store, want int) {
	t.Helper()
	require.NoError(t, s.View(func(v View) { require.Equal(t, want, *v.State.(*int)) }))
}

func TestUpdateKeepsItsChangesAndTryDoesNot(t *testing.T) {
	s := newCounter(t)
	require.NoError(t, s.Update(func(d *Data) error {
		*d.State.(*int) = 1
		return nil
	}))

	require.NoError(t, s.Try(new(statetype.Savepoint), func(v View, keys keytable.Store) {
		*v.State.(*int) = 2
		keys.Advance(&keytable.Call{Keyed: true, Expires: 1}, 0)
		require.False(t, s.mu.TryRLock(), "no reader may see a trial")
	}))

	requireCount(t, s, 1)
	s.Capture(func(d *Data) { require.False(t, d.Keys.UsesExpiry()) })
}

func TestTornStateIsUnreadableUntilItIsReplaced(t *testing.T) {
	s := newCounter(t)
	require.Panics(t, func() { _ = s.Update(func(*Data) error { panic("bug") }) })
	require.ErrorIs(t, s.View(func(View) { t.Error("the state was read") }), ErrTorn)

	s.Stage()
	s.Replace(Snapshot{Head: wire.SnapshotHead{Held: true}, State: new(7)}, 9, 8, func(*Data) {})

	requireCount(t, s, 7)
	require.True(t, s.Held())
	require.False(t, s.Staged())
}

func TestDeletedGroupIsUnreadable(t *testing.T) {
	s := newCounter(t)
	require.NoError(t, s.Update(func(d *Data) error {
		d.End()
		return nil
	}))
	require.ErrorIs(t, s.View(func(View) { t.Error("the state was read") }), bridge.ErrNoGroup)
}

func TestOnlyAStateInMemoryIsReadableAfterClose(t *testing.T) {
	inMemory, onDisk := newCounter(t), newCounter(t)
	disk, _, err := btree.OpenDisk(t.Context(), new(kvtest.Disk), kv.Options{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	onDisk.SetDisk(disk)

	require.NoError(t, errors.Join(inMemory.Close(), onDisk.Close(), onDisk.Close()))

	requireCount(t, inMemory, 0)
	require.ErrorIs(t, onDisk.View(func(View) { t.Error("the state was read") }), raft.ErrStopped)
}

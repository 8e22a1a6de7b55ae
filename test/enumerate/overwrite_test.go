package enumerate

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
)

// overwrite has a log write blocks of two sectors, over the batches of retired segments. Appends
// end in the block where they begin and in later ones. Segments end full, and with old bytes left.
func overwrite(w *logWalk) {
	w.files.UseDirectWrites(1024)
	for range 4 {
		w.append("g", 0, 2100)
		w.compact("g", 1)
	}
	look := w.files.Before
	w.files.Before = func(op vfs.Op, name string) {
		require.NotEqual(w.t, vfs.OpCreate, op, "%s is not a reused file", name)
		look(op, name)
	}
	for _, sizes := range [][]int{{2100}, {10}, {10}, {150, 20}, {1900}, {900}, {5}, {1500}} {
		w.append("g", 0, sizes...)
		w.compact("g", 1)
	}
	w.files.Before = look
	w.restart()
	w.append("g", 1, 30)
	require.NoError(w.t, w.log.Close())
	w.restart()
}

func TestEveryCrashStateOfOverwrites(t *testing.T) {
	o := logmanager.SegmentOptions{Peer: "p1", Salt: 1, FirstSegmentBytes: 3072, MaxSegmentBytes: 3072}
	single := func(f vfs.FS) (preparedStore, error) { return logmanager.OpenSegments(f, "log", o) }
	shared := func(f vfs.FS) (preparedStore, error) { return logmanager.OpenShared(f, "log", o) }
	for _, w := range []*logWalk{newLogWalk(t, single), newLogWalk(t, shared)} {
		overwrite(w)
		require.NoError(t, w.failure)
		require.Zero(t, w.selected, "moments at which not every subset was tried")
		t.Logf("%T: %d states", w.log, w.states)
	}

	w := newLogWalk(t, single)
	w.files.Skip = func(_ vfs.Op, name string) bool { return path.Ext(name) == ".seg" }
	overwrite(w)
	require.Error(t, w.failure, "direct writes that are not synchronous")
}

package enumerate

import (
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
)

// TestEveryCrashStateOfCutsAcrossSegments: a group replaces entries of older segments. In version 1
// the log must then not begin with a segment in between, although that would suit the other group.
func TestEveryCrashStateOfCutsAcrossSegments(t *testing.T) {
	o := logmanager.SegmentOptions{Peer: "p1", Salt: 1, FirstSegmentBytes: 2048, MaxSegmentBytes: 2048}
	single := func(f vfs.FS) (preparedStore, error) { return logmanager.OpenSegments(f, "log", o) }
	for name, meanwhile := range map[string]func(*logWalk){
		"running": func(*logWalk) {}, "restart": (*logWalk).restart,
	} {
		t.Run(name, func(t *testing.T) {
			w := newLogWalk(t, single)
			w.append("cut", 0, 10, 20, 900)
			w.append("other", 0, 900)
			w.append("cut", 0, 900)
			w.append("cut", 3, 30)
			meanwhile(w)
			w.compact("other", 1)
			w.compact("cut", 1)
			w.append("cut", 0, 900)
			w.append("other", 1, 30) // a barrier that overlaps the first one
			w.compact("cut", 0)
			require.NoError(t, w.failure)
			require.Equal(t, "log-00000001.seg", w.segments()[0])
			w.append("other", 0, 1300)
			w.compact("other", 1)
			require.Len(t, w.segments(), 1)
			require.NoError(t, w.failure)
			require.Zero(t, w.selected, "moments at which not every subset was tried")
			t.Logf("%d states", w.states)
		})
	}
}

func (w *logWalk) segments() []string {
	names, err := w.files.Mem.List("log")
	require.NoError(w.t, err)
	return slices.DeleteFunc(names, func(name string) bool { return path.Ext(name) != ".seg" })
}

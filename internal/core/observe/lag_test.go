package observe

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestLag(t *testing.T) {
	const s = time.Second
	type notes [][2]raft.Index // index and goal, one pair a second
	for name, test := range map[string]struct {
		notes notes
		want  Lag
	}{
		"idle":               {notes{{5, 5}, {5, 5}, {5, 5}}, Lag{CaughtUp: true}},
		"work after a pause": {notes{{5, 5}, {5, 5}, {5, 5}, {5, 9}}, Lag{CaughtUp: true, Behind: s}},
		"trails closely":     {notes{{0, 1e6}, {1e6, 2e6}, {2e6, 3e6}}, Lag{CaughtUp: true, Behind: s}},
		"trails far":         {notes{{1, 4}, {2, 5}, {3, 6}, {4, 7}, {5, 8}}, Lag{true, 3 * s, 0}},
		"replays":            {notes{{1, 9}, {2, 9}, {3, 9}}, Lag{Behind: 2 * s}},
		"has replayed":       {notes{{1, 9}, {2, 9}, {9, 9}}, Lag{CaughtUp: true}},
		"stalls":             {notes{{5, 5}, {5, 6}, {5, 6}, {5, 7}}, Lag{true, 2 * s, 2 * s}},
		"restarts":           {notes{{9, 9}, {9, 9}, {1, 9}}, Lag{}},
	} {
		var m lagMeter
		for i, n := range test.notes {
			m.note(time.Hour+time.Duration(i)*s, n[0], n[1])
		}
		require.Equal(t, test.want, m.Lag, name)
	}
}

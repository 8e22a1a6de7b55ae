package logmanager_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// BenchmarkDirect compares direct writes with those through the page cache. Two logs begin empty
// and take turns, so that both meet the same disk. Each is compacted after 64 MiB, as a member's
// is.
func BenchmarkDirect(b *testing.B) {
	for _, size := range []int{128, 4 << 10, 12 << 10, 64 << 10, 512 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			var logs [2]*logmanager.Segments
			var took [2][]time.Duration
			for n, files := range []vfs.FS{vfs.OS(), struct{ vfs.FS }{vfs.OS()}} {
				s, err := logmanager.StartSegments(files, b.TempDir(),
					logmanager.SegmentOptions{Peer: "p1", Salt: 1})
				require.NoError(b, err)
				b.Cleanup(func() { require.NoError(b, s.Close()) })
				logs[n] = s
			}
			data, rng := string(slices.Repeat([]byte{1}, size)), source(1)
			for i := raft.Index(1); b.Loop(); i++ {
				batch := []logmanager.Write{{
					Group: "g", Entries: []raft.Entry{entry(0, i, data)}, Compact: i - i%raft.Index(64<<20/size),
				}}
				for _, n := range rng.Perm(2) {
					begun := time.Now()
					err := logs[n].Write(batch)
					took[n] = append(took[n], time.Since(begun))
					require.NoError(b, err)
				}
			}
			for n, name := range []string{"direct", "cached"} {
				slices.Sort(took[n])
				for _, p := range []int{50, 99, 100} {
					d := took[n][(b.N-1)*p/100]
					b.ReportMetric(float64(d.Microseconds()), fmt.Sprintf("%s-p%d-µs", name, p))
				}
			}
		})
	}
}

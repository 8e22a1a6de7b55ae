//go:build unix

package typed_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// BenchmarkLargeState measures states with values of 100 bytes. Times are CPU time, so a busy
// machine changes them little. Run it with -benchtime 1x.
func BenchmarkLargeState(b *testing.B) {
	for _, keys := range []int{200_000, 2_000_000} {
		b.Run(fmt.Sprint("Map/", keys), func(b *testing.B) {
			measureState(b, keys, (*typed.Map[string, string]).Set)
		})
		b.Run(fmt.Sprint("strings/", keys), func(b *testing.B) {
			measureState(b, keys, func(m *map[string]string, key, value string) { (*m)[key] = value })
		})
		b.Run(fmt.Sprint("bytes/", keys), func(b *testing.B) {
			measureState(b, keys, func(m *map[string][]byte, key, value string) {
				(*m)[key] = []byte(value)
			})
		})
	}
}

func measureState[S any](b *testing.B, keys int, set func(s *S, key, value string)) {
	app := typed.New[S](typed.NoRollback())
	fill := typed.Command(app, "fill", func(s *S, _ raft.Entry, _ none) (none, error) {
		for i := range keys {
			set(s, fmt.Sprintf("key/%08x", uint32(i)*2654435761), strings.Repeat("v", 100))
		}
		return none{}, nil
	})
	path := filepath.Join(b.TempDir(), "snapshot")
	for b.Loop() {
		measureSnapshot(b, app.NewMachine(), fill.Encode(none{}), path)

		// As at a start. With the first state alive, the collector would either not run at all, or
		// mark that one, too.
		debug.FreeOSMemory()
		file, empty := must(os.Open(path)), app.NewMachine()
		before := liveBytes()
		restore, restoreBytes := cost(func() {
			must(0, empty.Restore(readerStream{from: bufio.NewReader(file)}))
		})
		b.ReportMetric(restore.Seconds(), "restore-s")
		b.ReportMetric(restoreBytes/1e6, "restore-MB")
		b.ReportMetric((liveBytes()-before)/1e6, "state-MB")
		runtime.KeepAlive(empty)
		must(0, file.Close())
	}
	b.ReportMetric(0, "ns/op")
}

func measureSnapshot(b *testing.B, m fsm.StateMachine, fill []byte, path string) {
	var saver fsm.Saver
	m.Apply(raft.Entry{Data: fill})
	collecting := debug.SetGCPercent(-1) // its CPU time is not that for which commands wait
	pause, _ := cost(func() { saver = must(m.Snapshot()) })
	debug.SetGCPercent(collecting)
	save, saveBytes := cost(func() { must(0, saver.Save(b.Context(), discarded{})) })
	b.ReportMetric(pause.Seconds()*1e3, "pause-ms")
	b.ReportMetric(save.Seconds(), "save-s")
	b.ReportMetric(saveBytes/1e6, "save-MB")
	must(0, os.WriteFile(path, written(saver, nil), 0o600))
}

type discarded struct{ fsm.SnapshotWriter }

func (discarded) Write(p []byte) (int, error) { return io.Discard.Write(p) }

// cost returns the CPU time of f, and how many bytes it has allocated.
func cost(f func()) (time.Duration, float64) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	begun := cpuTime()
	f()
	took := cpuTime() - begun
	runtime.ReadMemStats(&after)
	return took, float64(after.TotalAlloc - before.TotalAlloc)
}

func cpuTime() time.Duration {
	var used syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

func liveBytes() float64 {
	var now runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&now)
	return float64(now.HeapAlloc)
}

//go:build unix

package typed_test

import (
	"testing"
	"time"

	"github.com/jraft-go/jraft/typed"
)

// BenchmarkSteadyArrivals reports the CPU time of all three members for a command. The rate fixes the elapsed time.
func BenchmarkSteadyArrivals(b *testing.B) {
	for _, l := range steadyLoads {
		for _, mode := range []string{"NoRollback", "atomic"} {
			b.Run(l.String()+"/"+mode, func(b *testing.B) {
				var opts []typed.Option
				if mode == "NoRollback" {
					opts = append(opts, typed.NoRollback())
				}
				var before time.Duration
				runs, p99 := l.run(b, b.N, func() { b.ResetTimer(); before = cpuTime() }, opts...)
				b.ReportMetric(float64((cpuTime()-before).Microseconds())/float64(b.N), "cpu-µs/op")
				b.ReportMetric(runs, "leader-runs/op")
				b.ReportMetric(p99, "p99-round-trips")
			})
		}
	}
}

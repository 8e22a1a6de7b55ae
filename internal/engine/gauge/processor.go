package gauge

import (
	"runtime"
	gometrics "runtime/metrics"
	"time"

	"github.com/jraft-go/jraft/internal/core/speed"
)

// Processor implements core.SpeedOptions.Processor.
func Processor() speed.ProcessorUse {
	// The clock of testing/synctest has no monotonic reading. Real processor time means nothing beside that clock, and would make a
	// test depend on its machine.
	if now := time.Now(); now == now.Round(0) {
		return speed.ProcessorUse{}
	}
	use := speed.ProcessorUse{Time: processorTime(), Cores: runtime.GOMAXPROCS(0)}
	samples := []gometrics.Sample{{Name: "/sched/latencies:seconds"}}
	gometrics.Read(samples)
	if samples[0].Value.Kind() != gometrics.KindFloat64Histogram {
		return use
	}
	waits := samples[0].Value.Float64Histogram()
	for i, count := range waits.Counts {
		// The sum may wrap around, which leaves its differences right.
		use.Waited += time.Duration(count) * time.Duration(max(waits.Buckets[i], 0)*float64(time.Second))
		use.Waits += count
	}
	return use
}

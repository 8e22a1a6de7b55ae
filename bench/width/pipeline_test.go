package main

import (
	"testing"
	"time"
)

// BenchmarkPipeline reports the rates of the rows pipeline and follower-pipeline. The two loads take turns.
func BenchmarkPipeline(b *testing.B) {
	dataDir = b.TempDir()
	for member, name := range []string{"leader", "follower"} {
		b.Run(name, func(b *testing.B) {
			var loads [2]load
			var took [2]time.Duration
			loads[0], loads[1] = pipelinedWrites(member)(len(command))
			const commands = 100_000
			for b.Loop() {
				for i, l := range loads {
					began := time.Now()
					l(commands)
					took[i] += time.Since(began)
				}
			}
			b.ReportMetric(float64(b.N*commands)/took[0].Seconds(), "Submit/s")
			b.ReportMetric(float64(b.N*commands)/took[1].Seconds(), "SubmitWait/s")
			b.ReportMetric(took[1].Seconds()/took[0].Seconds(), "share")
		})
	}
}

// Package workload generates requests, and measures their rate and their latencies.
//
// A [Cell] says how many clients send which requests. [Start] runs those clients against two functions, so every system
// is measured by the same code. Each client waits for an answer before it sends its next request. A [Load] first warms
// the system up, and records latencies only after [Load.Record] or [Load.Measure] is called.
package workload

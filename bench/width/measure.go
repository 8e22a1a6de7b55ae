package main

import (
	"context"
	"encoding/gob"
	"encoding/json"
	"io"
	"log"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// This file has the process that measures one row at one size. The process exits at its first error, and stops no
// member, because the benchmark removes its directory.

// request sets a process up. Each further request asks for a round, and is empty.
type request struct {
	Row          string
	Size         int
	Time         time.Duration
	Dir, Profile string
}

// result is one round.
type result struct{ Feature, Baseline cost }

// cost is what one operation takes, in all members and their callers.
type cost struct{ Micros, Allocations float64 }

// load runs at least n operations, and returns their number.
type load func(n int) int

var (
	ctx     = context.Background()
	dataDir string
)

func newDir() string { return must(os.MkdirTemp(dataDir, "")) }

func serve(in io.Reader, out io.Writer) {
	// With more processors, the time of idle threads that spin would count.
	runtime.GOMAXPROCS(1)
	gob.Register(receipt{})
	var r request
	requests := json.NewDecoder(in)
	check(requests.Decode(&r))
	dataDir = r.Dir
	feature, baseline := rows[slices.Index(rowNames(), r.Row)].prepare(r.Size)
	for more := true; more; more = requests.Decode(new(request)) == nil {
		check(json.NewEncoder(out).Encode(result{measure(feature, r.Time), measure(baseline, r.Time)}))
	}
	if r.Profile != "" {
		check(pprof.StartCPUProfile(must(os.Create(r.Profile))))
		measure(feature, 20*r.Time)
		pprof.StopCPUProfile()
	}
}

// measure runs a load in growing steps, until it has used the given CPU time.
func measure(l load, least time.Duration) cost {
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began, done := cpuTime(), 0
	for done == 0 || cpuTime()-began < least {
		done += l(done/2 + 1)
	}
	took := cpuTime() - began
	runtime.ReadMemStats(&after)
	return cost{took.Seconds() * 1e6 / float64(done), float64(after.Mallocs-before.Mallocs) / float64(done)}
}

// callers returns a load in which that many goroutines call op. Each call gets a new number i, counted from 0.
func callers(count int, op func(caller, i int)) load {
	var next atomic.Int64
	return func(n int) int {
		// Let each caller repeat its call, as under a lasting load.
		each := max(n/count, min(count, 8))
		var all sync.WaitGroup
		for caller := range count {
			all.Go(func() {
				for range each {
					op(caller, int(next.Add(1)-1))
				}
			})
		}
		all.Wait()
		return count * each
	}
}

// counting returns a load in which each operation of l counts as that many, such as its readers or its MiB.
func counting(units int, l load) load {
	return func(n int) int { return units * l(max(n/units, 1)) }
}

// delivered returns a load of lone writes. Each waits until all readers have called got.Done, as at a low rate of writes.
func delivered(got *sync.WaitGroup, readers int, write func(i int)) load {
	return callers(1, func(_, i int) {
		got.Add(readers)
		write(i)
		got.Wait()
	})
}

func check(err error) {
	if err != nil {
		log.Fatal("width: ", err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

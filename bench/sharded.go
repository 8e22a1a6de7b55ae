package main

import (
	"cmp"
	"fmt"
	"io/fs"
	"log"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// sharded runs many groups in one process, for the -groups benchmark. Each write goes to a random group that this
// process leads, as last recorded by [sharded.census].
type sharded struct {
	host
	dir      string
	machines []machine
	led      []int
	logOnce  sync.Once
}

// hosted has the statistics that one process reports in the -groups benchmark.
type hosted struct {
	Leaderless, Led int
	Goroutines      int
	LiveBytes       uint64 // the bytes of heap and stacks in use

	// Written and Failed count the successful and the failed writes of one benchmark step.
	Written, Failed uint64
	PeakDiskBytes   [2]int64
}

func newSharded(o memberOptions) (s *sharded, err error) {
	s = &sharded{dir: o.dir, machines: make([]machine, o.groups)}
	if w, ours := wires[o.system]; ours {
		s.host, err = newJraftHost(w, o.addr, o.groups)
	} else if o.system == nameDragonboat {
		s.host = &dragonboatHost{}
	} else {
		err = fmt.Errorf("%s runs one group only", o.system)
	}
	return s, err
}

func (s *sharded) start(peers []peer) error {
	for g := range s.machines {
		if err := s.startGroup(g, peers, &s.machines[g]); err != nil {
			return err
		}
	}
	return nil
}

func (s *sharded) leads() bool { return len(s.led) > 0 }
func (s *sharded) read() error { return errNoReads }

// syncs returns 0, because the -groups benchmark does not count disk syncs.
func (s *sharded) syncs() uint64 { return 0 }

func (s *sharded) apply(cmd []byte) error {
	if err := s.applyTo(s.led[rand.IntN(len(s.led))], cmd); err != nil {
		s.logOnce.Do(func() { log.Println("the first write that failed:", err) })
		return errCounted
	}
	return nil
}

// digest combines the digests of all groups, so that two processes can be compared at once.
func (s *sharded) digest() (all digest) {
	for g := range s.machines {
		d := s.machines[g].digest()
		all = digest{all.Commands + d.Commands, all.Bytes + d.Bytes, 31*all.Sum + d.Sum}
	}
	return all
}

func (s *sharded) do(r request) (a answer, err error) {
	switch r.Op {
	case opCensus:
		a.Hosted = s.census()
	case opWeigh:
		a.Hosted = measureMemory()
	case opTrickle:
		a.Hosted = s.trickle(r.Cell, r.For)
	case opSweep:
		a.Hosted, err = s.sweep(r.Cell)
	case opPress:
		a.Hosted, err = s.loadOneGroup(r.Cell, r.For)
	default:
		err = unknown(r)
	}
	return a, err
}

// census records which groups this process leads. It must not be called while a load runs.
func (s *sharded) census() (h hosted) {
	s.led = s.led[:0]
	for g := range s.machines {
		if known, here := s.leader(g); !known {
			h.Leaderless++
		} else if here {
			s.led = append(s.led, g)
		}
	}
	h.Led = len(s.led)
	return h
}

// measureMemory reports the memory that the process needs.
func measureMemory() hosted {
	runtime.GC()
	runtime.GC() // the second collection empties each sync.Pool
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return hosted{Goroutines: runtime.NumGoroutine(), LiveBytes: m.HeapAlloc + m.StackInuse}
}

// trickle writes to random groups at a fixed rate, however long each write takes. On average, each group that this
// process leads gets one write per trickleGap.
func (s *sharded) trickle(c cell, d time.Duration) hosted {
	if !s.leads() {
		return hosted{}
	}
	var written, failed atomic.Uint64
	var running sync.WaitGroup
	cmd, gap, began := make([]byte, c.Bytes), trickleGap/time.Duration(len(s.led)), time.Now()
	for at := time.Duration(0); at < d; at += gap {
		<-time.After(at - time.Since(began))
		running.Go(func() {
			if s.apply(cmd) == nil {
				written.Add(1)
			} else {
				failed.Add(1)
			}
		})
	}
	<-time.After(d - time.Since(began))
	running.Wait()
	return hosted{Written: written.Load(), Failed: failed.Load()}
}

// sweep writes once to every group, wherever its leader is, and retries until all writes have succeeded.
func (s *sharded) sweep(c cell) (hosted, error) {
	var next, failed atomic.Uint64
	cmd, groups, end := make([]byte, c.Bytes), uint64(len(s.machines)), time.Now().Add(groupsWithin)
	err := together(c.Clients, func(int) error {
		for g := next.Add(1); g <= groups; {
			if err := s.applyTo(int(g-1), cmd); err == nil {
				g = next.Add(1)
			} else {
				failed.Add(1)
				if (<-time.After(10 * time.Millisecond)).After(end) {
					return err
				}
			}
		}
		return nil
	})
	return hosted{Written: groups, Failed: failed.Load()}, err
}

// loadOneGroup writes to a single group for d, and records the peak size of the data directory.
func (s *sharded) loadOneGroup(c cell, d time.Duration) (h hosted, err error) {
	if !s.leads() {
		return h, errNotLeader
	}
	s.led = s.led[:1]
	l := startLoad(loadOptions{cell: c, apply: s.apply, read: s.read})
	for half := range h.PeakDiskBytes {
		for end := time.Now().Add(d / 2); time.Now().Before(end); {
			l.await(100 * time.Millisecond)
			h.PeakDiskBytes[half] = max(h.PeakDiskBytes[half], diskBytes(s.dir))
		}
	}
	err = l.end()
	h.Written, h.Failed = l.counts()
	return h, err
}

// diskBytes adds up the sizes of the files. Those that vanish meanwhile don't count.
func diskBytes(dir string) (sum int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}

// together calls f for 0 to n-1 concurrently, and returns the first error.
func together(n int, f func(int) error) error {
	errs := make([]error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { errs[i] = f(i) })
	}
	running.Wait()
	return cmp.Or(errs...)
}

// forEachConcurrently calls f for each number below n, spread over the given number of goroutines.
func forEachConcurrently(n, goroutines int, f func(int) error) error {
	return together(goroutines, func(first int) (err error) {
		for i := first; i < n && err == nil; i += goroutines {
			err = f(i)
		}
		return err
	})
}

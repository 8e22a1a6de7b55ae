package systems

import (
	"fmt"
	"io/fs"
	"log"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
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

func newSharded(o MemberOptions) (s *sharded, err error) {
	s = &sharded{dir: o.Dir, machines: make([]machine, o.Groups)}
	if w, ours := wires[o.System]; ours {
		s.host, err = newJraftHost(w, o.Addr, o.Groups)
	} else if o.System == NameDragonboat {
		s.host = &dragonboatHost{}
	} else {
		err = fmt.Errorf("%s runs one group only", o.System)
	}
	return s, err
}

func (s *sharded) start(peers []control.Peer) error {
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
		return workload.ErrCounted
	}
	return nil
}

// digest combines the digests of all groups, so that two processes can be compared at once.
func (s *sharded) digest() (all control.Digest) {
	for g := range s.machines {
		d := s.machines[g].digest()
		all = control.Digest{Commands: all.Commands + d.Commands, Bytes: all.Bytes + d.Bytes, Sum: 31*all.Sum + d.Sum}
	}
	return all
}

func (s *sharded) do(r control.Request) (a control.Answer, err error) {
	switch r.Op {
	case control.OpCensus:
		a.Hosted = s.census()
	case control.OpWeigh:
		a.Hosted = measureMemory()
	case control.OpTrickle:
		a.Hosted = s.trickle(r.Cell, r.For)
	case control.OpSweep:
		a.Hosted, err = s.sweep(r.Cell)
	case control.OpPress:
		a.Hosted, err = s.loadOneGroup(r.Cell, r.For)
	default:
		err = unknown(r)
	}
	return a, err
}

// census records which groups this process leads. It must not be called while a load runs.
func (s *sharded) census() (h control.Hosted) {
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
func measureMemory() control.Hosted {
	runtime.GC()
	runtime.GC() // the second collection empties each sync.Pool
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return control.Hosted{Goroutines: runtime.NumGoroutine(), LiveBytes: m.HeapAlloc + m.StackInuse}
}

// trickle writes to random groups at a fixed rate, however long each write takes. On average, each group that this
// process leads gets one write per trickleGap.
func (s *sharded) trickle(c workload.Cell, d time.Duration) control.Hosted {
	if !s.leads() {
		return control.Hosted{}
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
	return control.Hosted{Written: written.Load(), Failed: failed.Load()}
}

// sweep writes once to every group, wherever its leader is, and retries until all writes have succeeded.
func (s *sharded) sweep(c workload.Cell) (control.Hosted, error) {
	var next, failed atomic.Uint64
	cmd, groups, end := make([]byte, c.Bytes), uint64(len(s.machines)), time.Now().Add(GroupsWithin)
	err := testbed.Together(c.Clients, func(int) error {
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
	return control.Hosted{Written: groups, Failed: failed.Load()}, err
}

// loadOneGroup writes to a single group for d, and records the peak size of the data directory.
func (s *sharded) loadOneGroup(c workload.Cell, d time.Duration) (h control.Hosted, err error) {
	if !s.leads() {
		return h, ErrNotLeader
	}
	s.led = s.led[:1]
	l := workload.Start(workload.Options{Cell: c, Apply: s.apply, Read: s.read})
	for half := range h.PeakDiskBytes {
		for end := time.Now().Add(d / 2); time.Now().Before(end); {
			l.Await(100 * time.Millisecond)
			h.PeakDiskBytes[half] = max(h.PeakDiskBytes[half], diskBytes(s.dir))
		}
	}
	err = l.End()
	h.Written, h.Failed = l.Counts()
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

// trickleGap is the mean time between two writes to a group under the light load. It is so long that nearly every
// write finds its group quiescent.
const trickleGap = 20 * time.Second

// GroupsWithin limits each wait for all groups of a process.
const GroupsWithin = 2 * time.Minute

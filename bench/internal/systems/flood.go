package systems

import (
	"context"
	"errors"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	floodWarm  = time.Second // the warm-up, which fills the queues
	floodBurst = 16
	// pause is how long a client sleeps when it is ahead of its target rate, or after its command was rejected.
	pause = time.Millisecond
)

// flood submits commands at a fixed rate without waiting for results, first for floodWarm and then for d. It counts
// the results that arrive during d, including those of commands from the warm-up.
func (s *jraft) flood(bytes int, rate float64, d time.Duration) control.Flooded {
	var submitted, applied, busy, failed atomic.Uint64
	done := func(_ node.Result, err error) {
		switch {
		case err == nil:
			applied.Add(1)
		case errors.Is(err, raft.ErrBusy):
			busy.Add(1)
		default:
			failed.Add(1)
		}
	}
	counts := func() control.Flooded {
		return control.Flooded{Submitted: submitted.Load(), Applied: applied.Load(), Busy: busy.Load(),
			Failed: failed.Load()}
	}
	command := make([]byte, bytes)
	submit := func(d time.Duration) {
		begin := time.Now()
		for n := 0; ; n++ {
			if n%floodBurst == 0 {
				took := time.Since(begin)
				for ; took < d && float64(n) > took.Seconds()*rate; took = time.Since(begin) {
					<-time.After(pause)
				}
				if took >= d {
					return
				}
			}
			submitted.Add(1)
			s.node.Submit(command, done)
		}
	}
	submit(floodWarm)
	before, begin := counts(), time.Now()
	submit(d)
	after := counts()
	return control.Flooded{Seconds: time.Since(begin).Seconds(),
		Submitted: after.Submitted - before.Submitted, Applied: after.Applied - before.Applied,
		Busy: after.Busy - before.Busy, Failed: after.Failed - before.Failed}
}

// alone runs a single client for d.
func (s *jraft) alone(bytes int, d time.Duration) (all []control.Single, err error) {
	command := make([]byte, bytes)
	for begin := time.Now(); time.Since(begin) < d; {
		one := control.Single{At: time.Since(begin)}
		if err := s.apply(command); err != nil {
			return nil, err
		}
		one.Took = time.Since(begin) - one.At
		all = append(all, one)
	}
	return all, nil
}

// memoryWatch tracks the peak memory use between two calls of take.
type memoryWatch struct {
	heap    atomic.Uint64
	started bool
}

const watchEvery = 10 * time.Millisecond

func (w *memoryWatch) take() control.Peak {
	p := control.Peak{Resident: residentPeak(), Heap: w.heap.Swap(0)}
	// Free unused memory and reset the kernel's peak, so that earlier use does not count toward the next peak.
	debug.FreeOSMemory()
	_ = os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)
	if !w.started {
		w.started = true
		go func() {
			for range time.Tick(watchEvery) {
				w.heap.Store(max(w.heap.Load(), readUsage().Heap))
			}
		}()
	}
	return p
}

func residentPeak() uint64 {
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	line, _, _ := strings.Cut(rest, "kB")
	kib, _ := strconv.ParseUint(strings.TrimSpace(line), 10, 64)
	return kib << 10
}

const addWithin = 30 * time.Second

// add returns how long it takes to add p as a voter under load. The load runs at the given rate in commands per second,
// and starts one second earlier.
func (s *jraft) add(p control.Peer, rate float64) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), addWithin)
	ended := make(chan struct{})
	defer func() { cancel(); <-ended }()
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			s.flood(128, rate, floodWarm)
		}
	}()
	<-time.After(time.Second)
	began := time.Now()
	_, err := s.node.ChangePeers(ctx, node.Add(raft.Peer{ID: raft.PeerID(p.ID), Addr: p.Addr}))
	return time.Since(began), err
}

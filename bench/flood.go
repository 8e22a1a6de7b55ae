package main

import (
	"context"
	"errors"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// flooded counts the outcomes of the commands that were submitted at a fixed rate to overload a group.
type flooded struct {
	Seconds   float64 `json:"seconds"`
	Submitted uint64  `json:"submitted"`
	Applied   uint64  `json:"applied"`
	Busy      uint64  `json:"busy"` // refused with raft.ErrBusy
	// Failed counts the commands that failed with an error other than raft.ErrBusy.
	Failed uint64 `json:"failed"`
}

const (
	floodWarm  = time.Second // the warm-up, which fills the queues
	floodBurst = 16
	// pause is how long a client sleeps when it is ahead of its target rate, or after its command was rejected.
	pause = time.Millisecond
)

// flood submits commands at a fixed rate without waiting for results, first for floodWarm and then for d. It counts
// the results that arrive during d, including those of commands from the warm-up.
func (s *jraft) flood(bytes int, rate float64, d time.Duration) flooded {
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
	counts := func() flooded {
		return flooded{Submitted: submitted.Load(), Applied: applied.Load(), Busy: busy.Load(),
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
	return flooded{Seconds: time.Since(begin).Seconds(),
		Submitted: after.Submitted - before.Submitted, Applied: after.Applied - before.Applied,
		Busy: after.Busy - before.Busy, Failed: after.Failed - before.Failed}
}

// single is the timing of one command of a client that runs without any other load.
type single struct {
	// At is the time from the client's start until it first sent the command.
	At   time.Duration `json:"at"`
	Took time.Duration `json:"took"`
}

// alone runs a single client for d. It retries a command that is refused with raft.ErrBusy, as real clients do.
func (s *jraft) alone(bytes int, d time.Duration) (all []single, err error) {
	command := make([]byte, bytes)
	for begin := time.Now(); time.Since(begin) < d; {
		one := single{At: time.Since(begin)}
		_, err := s.node.Apply(context.Background(), command)
		for ; errors.Is(err, raft.ErrBusy); _, err = s.node.Apply(context.Background(), command) {
			<-time.After(pause)
		}
		if err != nil {
			return nil, err
		}
		one.Took = time.Since(begin) - one.At
		all = append(all, one)
	}
	return all, nil
}

// peak is the most memory that a process has used.
type peak struct {
	Resident uint64 `json:"resident"` // 0 if the operating system does not report it
	Heap     uint64 `json:"heap"`
}

// memoryWatch tracks the peak memory use between two calls of take.
type memoryWatch struct {
	heap    atomic.Uint64
	started bool
}

const watchEvery = 10 * time.Millisecond

func (w *memoryWatch) take() peak {
	p := peak{residentPeak(), w.heap.Swap(0)}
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

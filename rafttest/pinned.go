package rafttest

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/extension"
)

// pinned is a Saver that is written as late as possible, which exposes a Saver that reads what later calls change.
//
// A correct state machine may also make those calls wait for the Saver's Release, as bbolt does before it grows its
// memory map. A real member writes the Saver in another goroutine, so the wait ends. So does [pinned.during].
type pinned struct {
	saver fsm.Saver
	// writer is write for a snapshot, and writeDigest for a digest.
	writer func(fsm.Saver) (*content, error)

	// released is true once the Saver has been released. If it was written before, content and err are the outcome.
	released bool
	content  *content
	err      error
}

// realTicks is created outside any bubble, so it follows the real clock. It costs nothing while nobody waits for it.
var realTicks = time.NewTicker(time.Millisecond)

// maxTicks is how long a call may keep a Saver waiting although some goroutine seems to work. A database that is written
// in C waits for its locks in a way that looks like work.
const maxTicks = 1000

// during runs call, which calls the state machine. If that call can't go on, during writes the Saver meanwhile. sleep
// is how much virtual time the call is known to take by itself. The receiver may be nil.
func (p *pinned) during(sleep time.Duration, call func()) {
	if p == nil || p.released {
		call()
		return
	}
	returned := make(chan struct{})
	var helper sync.WaitGroup
	helper.Go(func() {
		defer func() {
			if r := recover(); r != nil {
				p.err = fmt.Errorf("the Saver panics: %v\n%s", r, debug.Stack())
			}
		}()
		if stalls(returned, sleep) {
			_, _ = p.write() // a later call returns the outcome
		}
	})
	defer helper.Wait()
	defer close(returned)
	call()
}

// stalls waits until returned is closed, and then returns false. It returns true as soon as all other goroutines of the
// bubble are blocked. Virtual time stands still meanwhile, except for the given sleep of the call. Sleeping any longer
// would never end if the call then waited for a mutex that the Saver holds.
func stalls(returned <-chan struct{}, sleep time.Duration) bool {
	for ticks, nextLook := 1, 2; ticks < maxTicks; ticks++ {
		select {
		case <-returned:
			return false
		case <-realTicks.C:
		}
		// A stack dump takes about a millisecond, so look less and less often.
		if ticks < nextLook {
			continue
		}
		nextLook *= 2
		others := othersInBubble()
		if slices.ContainsFunc(others, goroutine.mayGoOn) {
			continue
		}
		if sleep == 0 || slices.ContainsFunc(others, goroutine.waitsForMutex) {
			break
		}
		select {
		case <-returned:
			return false
		case <-time.After(sleep):
			return stalls(returned, 0)
		}
	}
	select {
	case <-returned:
		return false
	default:
		return true
	}
}

// write writes and releases the Saver, unless that has happened, and returns what the Saver has written.
func (p *pinned) write() (*content, error) {
	if !p.released {
		p.released = true
		p.content, p.err = p.writer(p.saver)
	}
	return p.content, p.err
}

// release releases the Saver without writing it, unless it is released already. The receiver may be nil.
func (p *pinned) release() {
	if p != nil && !p.released {
		p.released = true
		p.saver.Release()
	}
}

// applyDuring is like [checker.apply], for a state machine that has a Saver which is not written yet. twin must
// have applied these entries one by one.
func (c *checker) applyDuring(p *pinned, t, twin *replayRun, from, to, size int) {
	if _, batches := t.machine.(fsm.BatchApplier); !batches {
		size = 1
	}
	// Each call that sleeps costs milliseconds of real time, at each snapshot of each check. So the Saver waits only for
	// the first such calls.
	sleepsLeft := 3
	isApplied := false
	defer func() {
		if !isApplied {
			p.release() // after a panic, a database would not close otherwise
		}
	}()
	for i := from; i < to; i += size {
		var sleep time.Duration
		if size == 1 && twin.slept[i] > 0 && twin.slept[i] == c.reference.slept[i] && sleepsLeft > 0 {
			sleep = twin.slept[i]
			sleepsLeft--
		}
		p.during(sleep, func() { c.apply(t, i, min(i+size, to), size) })
	}
	isApplied = true
}

// unpaced is the Saver of a member's snapshot. It turns off the rate limit of the snapshot's writer. A pause of that
// limit would never end if Apply waited for a mutex that the Saver holds, because virtual time stands still then.
type unpaced struct{ fsm.Saver }

// Save implements fsm.Saver.
func (s unpaced) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	if paced, ok := w.(interface{ Pace(func(int) error) }); ok {
		paced.Pace(nil)
	}
	return s.Saver.Save(ctx, w)
}

// Losses forwards the warnings of a typed state's Saver, which the member logs.
func (s unpaced) Losses() []string {
	if inspected, ok := s.Saver.(extension.LossReporter); ok {
		return inspected.Losses()
	}
	return nil
}

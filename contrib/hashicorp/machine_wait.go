//go:build go1.27

package raft

import (
	"reflect"
	"runtime"
	"sync"
	"time"

	jraft "github.com/jraft-go/jraft/raft"
)

// Under hashicorp/raft, the future of a membership change is also a barrier. A program that waits for that future while
// it blocks its own FSM deadlocks there. Such programs work here, so the barrier must give way to them.

// awaitFSM waits until the FSM has applied the committed entry at index, or the member shuts down.
//
// It gives up on an FSM that makes no progress, because that FSM may need a lock that the caller holds. The limit must
// stay well below the five election timeouts after which a leader with a stuck FSM is replaced. So it includes the time
// for which the FSM was already blocked before the call. For the same reason, further calls don't wait until the FSM has
// made progress again: the caller may make several changes under its lock.
func (r *Raft) awaitFSM(index jraft.Index) {
	var last fsmProgress
	for advanced := time.Now(); r.life.Err() == nil; pause(r.life) {
		now := r.fsmProgress()
		if stuck := r.stuckAt.Load(); now.applied >= index || (stuck != nil && *stuck == now) {
			return
		}
		if now != last {
			last, advanced = now, time.Now()
		}
		if max(time.Since(advanced), r.machine.calls.age()) >= r.fsmPatience() {
			r.stuckAt.Store(&now)
			return
		}
	}
}

// fsmPatience is how long a call waits for an FSM that makes no progress.
func (r *Raft) fsmPatience() time.Duration { return 3 * r.heartbeatTimeout() }

// fsmProgress changes whenever the FSM begins a command, finishes a batch, or reads from a snapshot.
type fsmProgress struct {
	applied                 jraft.Index
	current, batches, reads uint64
}

func (r *Raft) fsmProgress() fsmProgress {
	m := r.machine
	return fsmProgress{r.Node().Status().Applied, m.current.Load(), m.batches.Load(), m.reads.Load()}
}

// callTimer measures the call of the FSM that is in progress.
type callTimer struct {
	mu sync.Mutex
	// began is zero between calls.
	began time.Time
}

func (c *callTimer) begin() { c.set(time.Now()) }
func (c *callTimer) end()   { c.set(time.Time{}) }

func (c *callTimer) set(began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.began = began
}

// age returns how long the call in progress has lasted, or 0 if there is none.
func (c *callTimer) age() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.began.IsZero() {
		return 0
	}
	return time.Since(c.began)
}

// fsmCallers has the names of the functions that call the FSM.
var fsmCallers = map[string]bool{
	functionName((*machine).Apply): true, functionName((*machine).OnConfiguration): true,
	functionName(batchMachine.ApplyBatch): true, functionName((*machine).Snapshot): true,
	functionName((*machine).restoreContent): true,
}

func functionName(f any) string { return runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name() }

// restoreCallers has the name of the function that calls the reader of a restore.
var restoreCallers = map[string]bool{functionName((*Raft).Restore): true}

// isCalledByFSM reports whether the current goroutine is inside a method of the FSM.
func isCalledByFSM() bool { return isCalledBy(fsmCallers) }

// isCalledByRestore reports whether the current goroutine is inside the reader that was passed to [Raft.Restore].
func isCalledByRestore() bool { return isCalledBy(restoreCallers) }

// isCalledBy reports whether the current goroutine is inside one of the named functions. Only the stack can tell, because
// the program's methods have no context. A call from deeper than the frames examined here is treated like any other caller's.
func isCalledBy(functions map[string]bool) bool {
	var stack [256]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(1, stack[:])])
	for {
		frame, more := frames.Next()
		if functions[frame.Function] {
			return true
		}
		if !more {
			return false
		}
	}
}

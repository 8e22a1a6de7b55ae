//go:build go1.26

package raft

import (
	"reflect"
	"runtime"
	"time"

	jraft "github.com/jraft-go/jraft/raft"
)

// Under hashicorp/raft, the future of a membership change is also a barrier. A program that waits for that future while
// it blocks its own FSM deadlocks there. Such programs work here, so the barrier must give way to them.

// awaitFSM waits until the FSM has applied the committed entry at index, or the member shuts down.
//
// It gives up on an FSM that makes no progress, because that FSM may need a lock that the caller holds. The limit is just
// below the five election timeouts after which a leader with a stuck FSM is replaced. It is at least a second, so that
// short timeouts don't make an ordinary pause look like a deadlock.
func (r *Raft) awaitFSM(index jraft.Index) {
	limit := max(time.Second, 4*r.heartbeatTimeout())
	var progress uint64
	for advanced := time.Now(); r.life.Err() == nil && time.Since(advanced) < limit; pause(r.life) {
		if r.Node().Status().Applied >= index {
			return
		}
		if now := r.machine.current.Load() + r.machine.batches.Load(); now != progress {
			progress, advanced = now, time.Now()
		}
	}
}

// fsmCallers has the names of the functions that pass entries to the FSM.
var fsmCallers = map[string]bool{
	functionName((*machine).Apply): true, functionName((*machine).OnConfiguration): true,
	functionName(batchMachine.ApplyBatch): true,
}

func functionName(f any) string { return runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name() }

// isCalledByFSM reports whether the current goroutine is inside the FSM's Apply, ApplyBatch or StoreConfiguration. Only
// the stack can tell, because those methods have no context. An FSM that calls from deeper than the frames examined here
// waits for the limit of awaitFSM.
func isCalledByFSM() bool {
	var stack [256]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(1, stack[:])])
	for {
		frame, more := frames.Next()
		if fsmCallers[frame.Function] {
			return true
		}
		if !more {
			return false
		}
	}
}

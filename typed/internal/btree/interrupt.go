package btree

import (
	"reflect"
	"runtime"
	"strings"
)

// A method that runs on copies of trees is ended by a panic. If the method has passed its copies to another goroutine, a
// panic there would end the process. Only the stack shows which goroutine is calling.

// RunInterruptible calls f. The caller must recover the panics with which the copies of a [Pin] end f.
func RunInterruptible(f func()) { f() }

// IsInterruptible reports whether the calling goroutine is inside [RunInterruptible]. It takes microseconds.
func IsInterruptible() bool {
	marker := runtime.FuncForPC(reflect.ValueOf(RunInterruptible).Pointer()).Name()
	stack := make([]uintptr, 64)
	depth := runtime.Callers(0, stack)
	for depth == len(stack) {
		stack = make([]uintptr, 4*depth)
		depth = runtime.Callers(0, stack)
	}
	for frames, more := runtime.CallersFrames(stack[:depth]), true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		// iter.Pull has a goroutine of its own, but passes a panic on to its caller.
		if frame.Function == marker || strings.HasPrefix(frame.Function, "iter.Pull") {
			return true
		}
	}
	return false
}

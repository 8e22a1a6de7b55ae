package rafttest

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"
)

// Package synctest does not notice a goroutine that waits for a mutex, and stops the virtual clock for as long as that
// wait lasts. So this file reads the states of goroutines from their stack traces.

// goroutine is one goroutine of a stack dump.
type goroutine struct {
	// state is what the goroutine does, such as "runnable" or "sync.Mutex.Lock".
	state string
	// bubble identifies the goroutine's synctest bubble. It is empty outside a bubble.
	bubble string
	stack  string
}

// goroutines returns all goroutines of the process, beginning with the caller.
func goroutines() (all []goroutine) {
	var dump []byte
	for size := 1 << 16; len(dump) == cap(dump); size *= 4 {
		dump = make([]byte, size)
		dump = dump[:runtime.Stack(dump, true)]
	}
	for stack := range strings.SplitSeq(string(dump), "\n\n") {
		// The first line looks like "goroutine 7 [sleep (durable), synctest bubble 1]:".
		header, _, _ := strings.Cut(stack, "]:\n")
		header, _, _ = strings.Cut(header, " labels:")
		_, header, _ = strings.Cut(header, "[")
		state, _, _ := strings.Cut(header, ",")
		_, bubble, _ := strings.Cut(header, "synctest bubble ")
		all = append(all, goroutine{state, bubble, stack})
	}
	return all
}

// othersInBubble returns the goroutines of the caller's bubble, except for the caller.
func othersInBubble() []goroutine {
	all := goroutines()
	own := all[0].bubble
	return slices.DeleteFunc(all[1:], func(g goroutine) bool { return g.bubble != own })
}

func (g goroutine) waitsForMutex() bool {
	return strings.HasPrefix(g.state, "sync.Mutex.") || strings.HasPrefix(g.state, "sync.RWMutex.")
}

// mayGoOn reports whether the goroutine can continue without the help of the virtual clock or of its bubble.
func (g goroutine) mayGoOn() bool {
	return !g.waitsForMutex() && !strings.Contains(g.state, "(durable)")
}

// leftBehind lists where the other goroutines in the test's bubble were created. It returns "" if there are none.
func leftBehind() (places string) {
	synctest.Wait() // let goroutines that are about to exit do so
	for _, g := range othersInBubble() {
		// Skip the goroutines of synctest itself, which run the test.
		if !strings.Contains(g.stack, "\ntesting/synctest.") {
			_, place, _ := strings.Cut(g.stack, "\ncreated by ")
			places += "\n  created by " + strings.ReplaceAll(place, "\n", "\n  ")
		}
	}
	return places
}

// waitingMethod returns the stack of a typed command or query that is blocked, down to its function. It returns "" if there
// is none.
func waitingMethod() string {
	for _, g := range othersInBubble() {
		if stack, _, isMethod := strings.Cut(g.stack, "\n"+typedPackage+".newMethod"); isMethod && !g.mayGoOn() {
			return stack
		}
	}
	return ""
}

// frozenSeconds is for how many seconds of real time a bubble must stand still before the watchdog ends the process.
// That leaves time for a goroutine outside the bubble to unlock the mutex.
const frozenSeconds = 5

// watchdog ends the process if a state machine waits for a mutex that is never unlocked, or only at a later virtual time.
// Nothing can interrupt that wait, so the test can't fail in the usual way.
//
// The watchdog needs the real clock, so its timer is started with the package. It keeps no goroutine, which a test for
// leaks would report.
var watchdog struct {
	// tests counts the groups and simulations that are running.
	tests atomic.Int64
	// calls counts the calls of state machines. Stack dumps disturb the order of goroutines, so the watchdog takes none
	// while this number grows.
	calls atomic.Int64
}

var _ = time.AfterFunc(time.Second, func() { watch(0, 0) })

// watch is one round of the watchdog. The arguments are watchdog.calls at the previous round, and the number of rounds in
// a row that have found a frozen bubble.
func watch(callsBefore int64, frozenFor int) {
	calls, stack := watchdog.calls.Load(), ""
	if watchdog.tests.Load() > 0 && calls == callsBefore {
		stack = frozenCall(goroutines())
	}
	frozenFor++
	if stack == "" {
		frozenFor = 0
	}
	if frozenFor == frozenSeconds {
		panic(fmt.Sprintf("rafttest: a state machine has waited for a mutex for %d seconds, and virtual time stands still "+
			"meanwhile. Either the mutex is never unlocked, or its holder waits for time to pass. Don't sleep, or wait for a "+
			"timer or the node, while holding a mutex. A Saver holds its locks and its read transaction until Release\n\n%s",
			frozenSeconds, stack))
	}
	time.AfterFunc(time.Second, func() { watch(calls, frozenFor) })
}

// frozenCall looks for a call from this package that waits for a mutex, in a bubble where no goroutine can go on. It
// returns the stack of that call, or "".
func frozenCall(all []goroutine) string {
	alive := map[string]bool{"": true}
	for _, g := range all {
		alive[g.bubble] = alive[g.bubble] || g.mayGoOn()
	}
	for _, g := range all {
		if !alive[g.bubble] && g.waitsForMutex() && strings.Contains(g.stack, "/rafttest.(*") {
			return g.stack
		}
	}
	return ""
}

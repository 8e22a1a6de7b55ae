package rafttest

import (
	"fmt"
	"os"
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
		// The first line looks like "goroutine 7 [sleep (durable), synctest bubble 1]:". Labels of package pprof
		// follow the bracket.
		header, _, _ := strings.Cut(stack, "]")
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

// frozenSeconds is for how many seconds of real time a bubble must stand still before the watchdog reports it.
const frozenSeconds = 5

// watchdog ends the process if a state machine waits for a mutex that is never unlocked, or only at a later virtual time.
// Nothing can interrupt that wait, so the test can't fail in the usual way. While a goroutine outside the bubble may still
// unlock the mutex, as a parallel test that runs a shared sync.Once does, the watchdog only prints its report.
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
	calls := watchdog.calls.Load()
	var others []goroutine
	if watchdog.tests.Load() > 0 && calls == callsBefore {
		others = goroutines()[1:]
	}
	stacks := frozenCalls(others)
	frozenFor++
	if stacks == "" {
		frozenFor = 0
	}
	report := fmt.Sprintf("rafttest: a state machine has waited for a mutex for %d seconds, and virtual time stands still "+
		"meanwhile. The mutex is never unlocked, or its holder locks it again, or waits for time to pass. Don't sleep, or "+
		"wait for a timer or the node, while holding a mutex. A Saver holds its locks and its read transaction until Release",
		frozenFor)
	switch {
	case frozenFor >= frozenSeconds && !slices.ContainsFunc(others, goroutine.mayUnlock):
		panic(report + stacks)
	case frozenFor == frozenSeconds:
		fmt.Fprintln(os.Stderr, report+"\nThe test goes on waiting, because a goroutine outside it may hold the mutex"+stacks)
	}
	time.AfterFunc(time.Second, func() { watch(calls, frozenFor) })
}

// mayUnlock reports whether the goroutine may unlock a mutex while all others stand still. One that waits in package sync
// or for another test can't.
func (g goroutine) mayUnlock() bool {
	_, calls, _ := strings.Cut(g.stack, "\n")
	waitsForTest := strings.HasPrefix(g.state, "chan receive") && strings.HasPrefix(calls, "testing.")
	return g.mayGoOn() && !strings.HasPrefix(g.state, "sync.") && !waitsForTest
}

// frozenCalls returns the stacks of the calls from this package that wait for a mutex, in a bubble where no goroutine can
// go on. It returns "" if there are none.
func frozenCalls(all []goroutine) (stacks string) {
	alive := map[string]bool{"": true}
	for _, g := range all {
		alive[g.bubble] = alive[g.bubble] || g.mayGoOn()
	}
	for _, g := range all {
		if !alive[g.bubble] && g.waitsForMutex() && strings.Contains(g.stack, "/rafttest.") {
			stacks += "\n\n" + g.stack
		}
	}
	return stacks
}

package typed

import (
	"sync"
	"time"
)

// Each change of the state makes every watch run its query again. So that many watches can't take the processor from the
// commands, a signal that has woken many is followed by a pause. The changes during that pause are signaled together.
const (
	// pausePerWaiter is about three times what a small query costs.
	pausePerWaiter = 10 * time.Microsecond
	// manyWaiters makes the shortest pause a millisecond. A shorter one would cost a timer, and save little.
	manyWaiters = 100
	// maxPause is needed because the waiters of an idle group include all watches that have ended since its last change.
	maxPause = 50 * time.Millisecond
)

// changeSignal wakes the goroutines that watch the state. Its zero value is ready for use.
type changeSignal struct {
	mu sync.Mutex
	// changed is closed by the next signal. It is nil while nobody waits.
	changed chan struct{}
	// waiters counts the calls that have returned changed.
	waiters int
	// isPaused is set during a pause, and isDue if the state has changed during that pause.
	isPaused, isDue bool
}

// next returns a channel that is closed soon after the next change.
func (s *changeSignal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	s.waiters++
	return s.changed
}

// notify records a change.
func (s *changeSignal) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isDue = true
	s.wakeIfDue()
}

func (s *changeSignal) endPause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isPaused = false
	s.wakeIfDue()
}

func (s *changeSignal) wakeIfDue() {
	if s.isPaused || !s.isDue {
		return
	}
	if s.changed != nil {
		close(s.changed)
	}
	if s.waiters >= manyWaiters {
		s.isPaused = true
		time.AfterFunc(min(time.Duration(s.waiters)*pausePerWaiter, maxPause), s.endPause)
	}
	s.changed, s.waiters, s.isDue = nil, 0, false
}

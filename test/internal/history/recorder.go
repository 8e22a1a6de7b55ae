package history

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// recorder runs the goroutines of one history, and collects its [Result]. Each of those goroutines holds mu at all
// times, except while it sleeps or blocks.
type recorder struct {
	mu sync.Mutex
	Result
	began      time.Time
	background sync.WaitGroup
}

func (r *recorder) logf(format string, args ...any) {
	r.Lines = append(r.Lines,
		fmt.Sprintf("%8.3f ", time.Since(r.began).Seconds())+fmt.Sprintf(format, args...))
}

func (r *recorder) failf(checker, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.logf("FAILED %s: %s", checker, text)
	if !r.hasFailed(checker) {
		r.Failures = append(r.Failures, Failure{checker, text})
	}
}

func (r *recorder) hasFailed(checker string) bool {
	return slices.ContainsFunc(r.Failures, func(f Failure) bool { return f.Checker == checker })
}

func (r *recorder) unlocked(f func()) {
	r.mu.Unlock()
	defer r.mu.Lock()
	f()
}

func (r *recorder) spawn(f func()) {
	r.background.Go(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		f()
	})
}

func (r *recorder) pause(d time.Duration) { r.unlocked(func() { <-time.After(d) }) }

// await polls the condition, and reports whether it became true within the limit.
func (r *recorder) await(limit time.Duration, holds func() bool) bool {
	for end := time.Now().Add(limit); !holds(); r.pause(250 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

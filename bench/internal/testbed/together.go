package testbed

import (
	"cmp"
	"sync"
)

// Together calls f for 0 to n-1 concurrently, and returns the first error.
func Together(n int, f func(int) error) error {
	errs := make([]error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { errs[i] = f(i) })
	}
	running.Wait()
	return cmp.Or(errs...)
}

// ForEachConcurrently calls f for each number below n, spread over the given number of goroutines.
func ForEachConcurrently(n, goroutines int, f func(int) error) error {
	return Together(goroutines, func(first int) (err error) {
		for i := first; i < n && err == nil; i += goroutines {
			err = f(i)
		}
		return err
	})
}

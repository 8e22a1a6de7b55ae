package table

import (
	"context"
	"errors"
	"time"
)

// GaveUp marks an error that no call of the library has returned: the test has only stopped waiting.
type GaveUp struct{ error }

// Unwrap returns the last error before the test gave up.
func (g GaveUp) Unwrap() error { return g.error }

// Await repeats f every second until it succeeds.
func Await(ctx context.Context, f func() error) error {
	for {
		err := f()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return GaveUp{err}
		case <-time.After(time.Second):
		}
	}
}

// Within calls f with a deadline, and raises an alarm if f ignores that deadline.
func (r *Report) Within(limit time.Duration, what string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	select {
	case err := <-done:
		return err
	case <-time.After(limit + 2*time.Minute):
		r.Raise(Hangs, "%s has not returned two minutes after its deadline", what)
		return GaveUp{errors.New(what + " does not return")}
	}
}

// Eventually repeats f until it succeeds, or until the limit has passed.
func (r *Report) Eventually(limit time.Duration, what string, f func(context.Context) error) error {
	return r.Within(limit, what, func(ctx context.Context) error {
		return Await(ctx, func() error { return f(ctx) })
	})
}

package typed

import (
	"context"
	"sync"
)

// trialLock lets a trial wait for the machine's lock no longer than its caller's context lasts. A slow query or command
// may hold that lock, and a sync.RWMutex can't be abandoned.
type trialLock struct {
	once sync.Once
	// turn is a semaphore. It is taken while a trial runs, or while a goroutine waits for the machine's lock on behalf
	// of a trial. So a state machine that hangs costs one goroutine, however many callers give up.
	turn chan struct{}
}

// run calls trial while it holds mu for writing. It returns an error, and does not call trial, if ctx ends first.
func (l *trialLock) run(ctx context.Context, mu *sync.RWMutex, trial func()) error {
	l.once.Do(func() { l.turn = make(chan struct{}, 1) })
	select {
	case l.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	if !mu.TryLock() {
		if err := l.await(ctx, mu); err != nil {
			return err
		}
	}
	defer l.release(mu)
	trial()
	return nil
}

// await locks mu in another goroutine. If ctx ends first, that goroutine releases the lock and the turn.
func (l *trialLock) await(ctx context.Context, mu *sync.RWMutex) error {
	locked, abandoned := make(chan struct{}), make(chan struct{})
	go func() {
		mu.Lock()
		select {
		case locked <- struct{}{}:
		case <-abandoned:
			l.release(mu)
		}
	}()
	select {
	case <-locked:
		return nil
	case <-ctx.Done():
		close(abandoned)
		return ctx.Err()
	}
}

func (l *trialLock) release(mu *sync.RWMutex) {
	mu.Unlock()
	<-l.turn
}

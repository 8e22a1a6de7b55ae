package typed

import (
	"context"
	"sync"
)

// trialLock acquires the state machine's write lock for a command's dry run, but gives up when the caller's context
// ends. A slow query or command may hold the lock, and sync.RWMutex.Lock can't be canceled.
type trialLock struct {
	once sync.Once
	// turn is a semaphore that lets only one caller at a time hold or wait for the state machine's lock. Without it,
	// each canceled caller would leave a blocked goroutine behind while the state machine hangs.
	turn chan struct{}
}

// run calls the function with mu locked for writing. It returns ctx's error if ctx ends before the lock is acquired.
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

// await locks mu in a new goroutine, and waits for it. If ctx ends first, await returns, and the goroutine later
// releases both mu and the semaphore l.turn.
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

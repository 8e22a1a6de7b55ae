package rpc

// Goroutines that serve requests are reused, because a new goroutine would spend more time growing its stack than
// serving a small request. Idle goroutines exit at the next tick of the endpoint's timer.

// spawn runs f in a goroutine that Close waits for. The caller holds the lock.
func (e *Endpoint) spawn(f func()) {
	if last := len(e.idle) - 1; last >= 0 {
		e.idle[last] <- f
		e.idle = e.idle[:last]
		return
	}
	e.wg.Go(func() {
		next := make(chan func(), 1)
		for ; f != nil; f = <-next {
			f()
			e.mu.Lock()
			e.idle = append(e.idle, next)
			if e.ctx.Err() != nil {
				e.stopIdleWorkers()
			}
			e.mu.Unlock()
		}
	})
}

// stopIdleWorkers ends the goroutines that are waiting for work.
func (e *Endpoint) stopIdleWorkers() {
	for _, next := range e.idle {
		close(next)
	}
	e.idle = nil
}

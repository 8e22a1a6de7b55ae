package replica

import (
	"sync"

	"github.com/jraft-go/jraft/internal/engine"
)

// callbacks calls the Submit callbacks of rejected commands, in a goroutine that runs only while the queue is not
// empty. An overloaded member rejects far more commands than it applies, so a rejection must be cheap.
type callbacks struct {
	mu    sync.Mutex
	queue []refusal
	// spare pools empty queue slices for reuse. Its elements have the type *[]refusal.
	spare   sync.Pool
	running bool
	// idle is closed when all queued callbacks have returned. It is nil unless somebody waits for that.
	idle chan struct{}
}

// refusal is the callback of a rejected command, with the error to pass to it.
type refusal struct {
	done Callback
	err  error
	// size is the command's share of Replica.pendingBytes, which is released just before the callback runs.
	size int64
}

// maxUnadmitted limits the queue of callbacks for commands that Submit rejected immediately. Commands that fail later
// need no such limit, because they count against the limit on pending commands until their callback runs.
const maxUnadmitted = 1 << 16

func (c *callbacks) add(r *Replica, f refusal) {
	c.mu.Lock()
	if f.size == 0 && len(c.queue) >= maxUnadmitted {
		c.mu.Unlock()
		r.callBack(f.done, Result{}, f.err, f.size) // the queue is full, so call back in Submit's goroutine
		return
	}
	if c.queue == nil {
		if spare, ok := c.spare.Get().(*[]refusal); ok {
			c.queue = *spare
		}
	}
	c.queue = append(c.queue, f)
	start := !c.running
	c.running = true
	c.mu.Unlock()
	if start {
		go c.run(r)
	}
}

func (c *callbacks) run(r *Replica) {
	var queue []refusal
	next, ended := 0, false
	defer func() {
		if ended {
			return
		}
		// A callback has called runtime.Goexit, as t.FailNow does. The remaining callbacks must still be called.
		r.End(engine.ErrGoexit)
		c.mu.Lock()
		c.queue = append(queue[next:], c.queue...)
		c.mu.Unlock()
		go c.run(r)
	}()
	for {
		c.mu.Lock()
		queue, c.queue, next = c.queue, nil, 0
		if len(queue) == 0 {
			ended, c.running = true, false
			if c.idle != nil {
				close(c.idle)
				c.idle = nil
			}
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		for next < len(queue) {
			f := queue[next]
			queue[next] = refusal{}
			next++
			r.callBack(f.done, Result{}, f.err, f.size)
		}
		empty := queue[:0]
		c.spare.Put(&empty)
	}
}

// drained returns a channel that is closed once all queued callbacks have returned. Only one goroutine may call it.
func (c *callbacks) drained() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	idle := make(chan struct{})
	if c.running {
		c.idle = idle
	} else {
		close(idle)
	}
	return idle
}

// callBack stops counting a command as pending, and calls the callback that was passed to Submit. If the callback
// panics, the member fails.
func (r *Replica) callBack(done Callback, result Result, err error, size int64) {
	defer r.catch("function given to Submit")
	r.release(size)
	done.Done(r.Counted(result, err))
}

package replica

import (
	"sync"

	"github.com/jraft-go/jraft/internal/engine"
)

// callbacks calls the functions given to Submit whose commands were refused. Its goroutine exists
// only while there is something to call. An overloaded member refuses far more than it applies, so
// a refusal must cost little.
type callbacks struct {
	mu      sync.Mutex
	queue   []refusal
	spare   sync.Pool // of *[]refusal, emptied queues
	running bool
	idle    chan struct{} // made by drained; closed when the goroutine ends
}

// refusal is the function of a refused command, with its error.
type refusal struct {
	done Callback
	err  error
	size int64 // see waiter.size
}

// maxUnadmitted bounds the queue for commands that were not admitted. Admitted commands count as
// pending until their function is called, and are bounded by that.
const maxUnadmitted = 1 << 16

func (c *callbacks) add(r *Replica, f refusal) {
	c.mu.Lock()
	if f.size == 0 && len(c.queue) >= maxUnadmitted {
		c.mu.Unlock()
		r.callBack(f.done, Result{}, f.err, f.size) // from within Submit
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
		// A function has called runtime.Goexit, as t.FailNow does. The others must be called
		// nevertheless.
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

// drained returns a channel that is closed once all functions that are queued have returned. Only
// one goroutine may call it.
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

// callBack calls the function that was given to Submit, for a command of that waiter.size. If it
// panics the member fails.
func (r *Replica) callBack(done Callback, result Result, err error, size int64) {
	defer r.catch("function given to Submit")
	r.release(size)
	done.Done(r.Counted(result, err))
}

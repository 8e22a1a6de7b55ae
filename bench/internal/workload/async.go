package workload

import (
	"math/rand/v2"
	"time"
)

// Submit begins a write for the client with this number, which has no other write in flight. It calls done with the outcome.
// Only one goroutine calls Submit. The command never changes.
type Submit func(client int, command []byte, done func(error))

// runAsync submits the next write of each client when its last one is answered.
func (l *Load) runAsync() {
	type write struct {
		phase int32
		began time.Time
		done  func(error)
	}
	writes, idle := make([]write, len(l.clients)), make(chan int, len(l.clients))
	for i, c := range l.clients {
		w := &writes[i]
		w.done = func(err error) {
			c.err = err
			if err == nil {
				l.count(c, w.phase, false, time.Since(w.began))
			}
			idle <- i
		}
		idle <- i
	}
	command := l.randomCommand(rand.New(rand.NewPCG(0, 1)))
	for running := len(l.clients); running > 0; {
		i := <-idle
		w := &writes[i]
		w.phase, w.began = l.phase.Load(), time.Now()
		if w.phase == phaseOver || l.clients[i].err != nil {
			running--
		} else {
			l.options.Submit(i, command, w.done)
		}
	}
}

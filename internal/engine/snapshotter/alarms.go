package snapshotter

import (
	"container/heap"
	"math"
	"sync"
	"time"
)

// never is the deadline of a task that has nothing scheduled.
const never time.Duration = math.MaxInt64

// alarms starts the background snapshot tasks of all members at their scheduled times, using a single timer.
type alarms struct {
	mu    sync.Mutex
	tasks taskHeap
	// timer fires at the earliest deadline of any task. It is created on first use.
	timer *time.Timer
}

// set schedules t to run after the given delay, replacing its previous deadline. The special delay "never" only cancels
// the deadline.
func (a *alarms) set(t *task, after time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t.place > 0 {
		heap.Remove(&a.tasks, t.place-1)
	}
	if after != never {
		t.at = time.Now().Add(after)
		heap.Push(&a.tasks, t)
	}
	a.setTimer()
}

func (a *alarms) setTimer() {
	switch {
	case len(a.tasks) > 0 && a.timer == nil:
		a.timer = time.AfterFunc(time.Until(a.tasks[0].at), a.ring)
	case len(a.tasks) > 0:
		a.timer.Reset(time.Until(a.tasks[0].at))
	case a.timer != nil:
		a.timer.Stop()
	}
}

func (a *alarms) ring() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for now := time.Now(); len(a.tasks) > 0 && !a.tasks[0].at.After(now); {
		heap.Pop(&a.tasks).(*task).wakeUp()
	}
	a.setTimer()
}

type taskHeap []*task

func (h taskHeap) Len() int           { return len(h) }
func (h taskHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h taskHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}
func (h *taskHeap) Push(x any) {
	t := x.(*task)
	*h = append(*h, t)
	t.place = len(*h)
}
func (h *taskHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last], t.place = nil, 0
	*h = (*h)[:last]
	return t
}

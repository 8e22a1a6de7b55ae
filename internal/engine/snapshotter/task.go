package snapshotter

import (
	"sync"
	"time"
)

// task is one kind of background work of a member. It has a goroutine only while it runs.
type task struct {
	owner *Snapshotter
	name  string
	do    func(*Snapshotter)

	mu sync.Mutex
	// enabled is true while the task is allowed to run, from task.start until task.stop.
	enabled bool
	// wanted is true if a run of the task has been requested, and has not begun yet.
	wanted  bool
	running bool
	ended   sync.WaitGroup

	// at is when the task is scheduled to run. It is guarded by the scheduler's mutex, alarms.mu.
	at time.Time
	// place is the task's index in the heap of scheduled tasks, plus one. It is 0 if the task is not scheduled.
	// alarms.mu guards it.
	place int
}

// start allows the task to run. If a run was already requested, it begins immediately.
func (t *task) start(owner *Snapshotter, name string, do func(*Snapshotter)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.owner, t.name, t.do, t.enabled = owner, name, do, true
	t.launch()
}

// wakeUp makes the task run. It does not block.
func (t *task) wakeUp() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wanted = true
	t.launch()
}

func (t *task) launch() {
	if t.enabled && t.wanted && !t.running {
		t.running = true
		t.ended.Go(t.run)
	}
}

func (t *task) run() {
	returned := false
	defer func() {
		if !returned {
			t.owner.o.Fail(errGoexit)
		}
	}()
	defer t.owner.o.Recover(t.name)
	for t.again() {
		t.do(t.owner)
	}
	returned = true
}

// again reports whether another run of the task has been requested, and clears that request.
func (t *task) again() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running, t.wanted = t.wanted && t.owner.life.Err() == nil, false
	return t.running
}

// stop disables the task, and waits until it is no longer running.
func (t *task) stop() {
	t.mu.Lock()
	t.enabled = false
	t.mu.Unlock()
	t.ended.Wait()
}

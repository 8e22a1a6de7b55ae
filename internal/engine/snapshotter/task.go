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

	mu      sync.Mutex
	enabled bool // set between start and stop
	wanted  bool // do must be called, or called again if it is running
	running bool
	ended   sync.WaitGroup

	// at and place are guarded by alarms.mu.
	at    time.Time
	place int // the position in the alarm heap plus one, or 0 if not scheduled
}

// start enables the task. If the task was woken before, it runs immediately.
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

// again consumes the request to run, and reports whether there was one.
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

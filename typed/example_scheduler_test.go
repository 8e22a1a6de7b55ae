package typed_test

import (
	"context"
	"fmt"
	"log"
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Scheduler starts each task at its time, and again until a worker reports success.
type Scheduler struct {
	Tasks  map[string]Task `codec:",small"`
	Starts typed.Log[int]  // the outbox: the key is the task, and the value counts its attempts
}

type Task struct {
	Due      time.Time
	Attempts int
}

type Report struct {
	Task string
	OK   bool
}

func (s *Scheduler) Add(e raft.Entry, name string) (struct{}, error) {
	s.Tasks[name] = Task{Due: e.Time.Add(time.Millisecond)}
	return struct{}{}, nil
}

func (s *Scheduler) Next() (next time.Time) {
	for _, task := range s.Tasks {
		if next.IsZero() || task.Due.Before(next) {
			next = task.Due
		}
	}
	return next
}

// Start starts what is due. If no report comes, it does so again in an hour.
func (s *Scheduler) Start(e raft.Entry) {
	for _, name := range slices.Sorted(maps.Keys(s.Tasks)) {
		if task := s.Tasks[name]; !task.Due.After(e.Time) {
			s.Tasks[name] = Task{Due: e.Time.Add(time.Hour), Attempts: task.Attempts + 1}
			s.Starts.Append(e, name, task.Attempts+1)
		}
	}
}

func (s *Scheduler) Report(e raft.Entry, r Report) (struct{}, error) {
	if task, ok := s.Tasks[r.Task]; ok && !r.OK {
		task.Due = e.Time.Add(time.Millisecond << min(task.Attempts, 20))
		s.Tasks[r.Task] = task
	} else {
		delete(s.Tasks, r.Task)
	}
	return struct{}{}, nil
}

// A scheduler with retries: an alarm puts the tasks that are due into an outbox, from which the
// leader hands them to a worker.
func ExampleAlarm() {
	app := typed.New[Scheduler]()
	add := typed.Command(app, "add", (*Scheduler).Add)
	report := typed.Command(app, "report", (*Scheduler).Report)
	typed.Alarm(app, "start", (*Scheduler).Next, (*Scheduler).Start)
	starts := typed.Feed(app, "starts", func(s *Scheduler) *typed.Log[int] { return &s.Starts })

	work := make(chan typed.Event[int]) // stands for a message queue
	starts.Deliver("worker", func(ctx context.Context, _ string, events []typed.Event[int]) error {
		for _, event := range events {
			select {
			case work <- event:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})

	ctx := context.Background()
	n, stop := start(app.NewMachine())
	defer stop()
	if _, err := add.Do(ctx, n, "backup"); err != nil {
		log.Fatal(err)
	}
	// A delivery may repeat events, and after a restore the alarm starts an attempt again, with a new cursor. So the
	// worker recognizes an attempt by an id that comes from the state.
	type attempt struct {
		task   string
		number int
	}
	for ok, seen := false, map[attempt]bool{}; !ok; {
		event := <-work
		id := attempt{event.Key, event.Value}
		if seen[id] {
			continue
		}
		seen[id], ok = true, event.Value == 3
		fmt.Printf("%s, attempt %d: ok=%v\n", event.Key, event.Value, ok)
		if _, err := report.Do(ctx, n, Report{Task: event.Key, OK: ok}); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// backup, attempt 1: ok=false
	// backup, attempt 2: ok=false
	// backup, attempt 3: ok=true
}

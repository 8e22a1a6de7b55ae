package inspect

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/member/apply"
)

// progressInterval is the time between two lines about progress. Quicker work prints none.
const progressInterval = 5 * time.Second

// step is a part of the work that may take long.
type step struct {
	name, unit string
	// size is how much of done makes one unit.
	size int64
	// total is 0 if it is unknown.
	total int64
	done  atomic.Int64
}

func (s *step) String() string {
	if s.total == 0 {
		return fmt.Sprintf("%s: %d %s", s.name, s.done.Load()/s.size, s.unit)
	}
	return fmt.Sprintf("%s: %d of %d %s", s.name, s.done.Load()/s.size, s.total/s.size, s.unit)
}

// beginBytes begins a step that counts bytes.
func (r *request) beginBytes(name string, total int64) *step {
	s := &step{name: name, unit: "MiB", size: 1 << 20, total: total}
	r.step.Store(s)
	return s
}

// beginReplay begins a step that counts the given number of entries.
func (r *request) beginReplay(entries int64) *step {
	s := &step{name: "applying the log", unit: "entries", size: 1, total: entries}
	r.step.Store(s)
	return s
}

// showProgress prints the current step whenever it has advanced, until stop is called.
func (r *request) showProgress() (stop func()) {
	var printer sync.WaitGroup
	done := make(chan struct{})
	printer.Go(func() {
		for last := ""; ; {
			select {
			case <-done:
				return
			case <-time.After(progressInterval):
			}
			if s := r.step.Load(); s != nil && s.String() != last {
				last = s.String()
				r.note("%s", last)
			}
		}
	})
	return func() {
		close(done)
		printer.Wait()
	}
}

// Write implements io.Writer. It only counts the bytes.
func (s *step) Write(p []byte) (int, error) {
	s.done.Add(int64(len(p)))
	return len(p), nil
}

// watchLoad is an [apply.Applier].Loading that counts the bytes, and ends the load after an interrupt.
func (r *request) watchLoad(s apply.Snapshot, load apply.Load) (_ apply.Snapshot, end func()) {
	outer := r.step.Load()
	return countedSnapshot{s, contextWriter{r.ctx, r.beginBytes("loading "+load.From, s.Meta().Bytes)}},
		func() { r.step.Store(outer) }
}

// countedSnapshot copies all that is read from a snapshot to a counter, and fails if the counter does.
type countedSnapshot struct {
	apply.Snapshot
	counter io.Writer
}

// Read implements io.Reader.
func (c countedSnapshot) Read(p []byte) (int, error) {
	return io.TeeReader(c.Snapshot, c.counter).Read(p)
}

// OpenFile implements fsm.SnapshotReader.
func (c countedSnapshot) OpenFile(name string) (io.ReadCloser, error) {
	f, err := c.Snapshot.OpenFile(name)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.TeeReader(f, c.counter), f}, nil
}

// countedWriter counts the bytes that are written to a snapshot.
type countedWriter struct {
	fsm.SnapshotWriter
	step *step
}

// Write implements io.Writer.
func (c countedWriter) Write(p []byte) (int, error) {
	c.step.done.Add(int64(len(p)))
	return c.SnapshotWriter.Write(p)
}

// lockedWriter lets several goroutines write lines.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

// Write implements io.Writer.
func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}

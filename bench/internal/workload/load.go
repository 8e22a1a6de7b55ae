package workload

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Options describes a load, and the system that receives it.
type Options struct {
	Cell Cell
	// Apply and read send one request, and wait for its answer. They are called concurrently.
	Apply func(command []byte) error
	Read  func() error
	// Submit replaces Apply in an asynchronous cell.
	Submit Submit
	// Spread is the time within which the clients start.
	Spread time.Duration
	// Pause is how long each client waits between two requests.
	Pause time.Duration
	// Every, if positive, makes each client send its requests at this interval, and spreads the clients evenly over the
	// interval. A slow answer does not lower the rate: a request that it delays is timed from when it was due.
	Every time.Duration
	// CountFailures lets a client go on after any error.
	CountFailures bool
	// Timeline also records the latencies over time.
	Timeline bool
}

// Load is a running workload: a set of client goroutines, and their measurements.
type Load struct {
	options Options
	phase   atomic.Int32
	clients []*client
	running sync.WaitGroup
	ending  chan struct{} // closed when phaseOver begins
	over    chan struct{} // closed when every client has ended

	timeline *timeline // nil unless a timeline was requested
	began    time.Time // when phaseMeasured began
	before   uint64    // the operations completed before phaseMeasured
}

const (
	phaseWarm int32 = iota
	phaseMeasured
	phaseOver
)

// client sends the next request when the last one is answered. The padding keeps the counters of
// two clients in different cache lines.
type client struct {
	ops     atomic.Uint64
	_       [56]byte
	written uint64
	failed  uint64    // the requests that failed with ErrCounted
	writes  Histogram // latencies during phaseMeasured
	reads   Histogram
	err     error // why the client stopped
}

// ErrCounted marks a request failure that is only counted, while the measurement continues. Any other error ends the
// measurement.
var ErrCounted = errors.New("the request has failed")

// failurePause keeps a client from spinning while its requests are refused.
const failurePause = 100 * time.Millisecond

// Start starts the clients. They run until [Load.Measure] or [Load.End] stops them.
func Start(o Options) *Load {
	l := &Load{options: o, ending: make(chan struct{}), over: make(chan struct{})}
	if o.Timeline {
		l.timeline = &timeline{}
	}
	for i := range o.Cell.Clients {
		one := &client{}
		l.clients = append(l.clients, one)
		if !o.Cell.IsAsync() {
			l.running.Go(func() { l.run(one, uint64(i)) })
		}
	}
	if o.Cell.IsAsync() {
		l.running.Go(l.runAsync)
	}
	go func() {
		l.running.Wait()
		close(l.over)
	}()
	return l
}

func (l *Load) run(c *client, seed uint64) {
	chance := rand.New(rand.NewPCG(seed, 1))
	command := l.randomCommand(chance)
	pool := commandPools[l.options.Cell.Kind]
	l.Await(time.Duration(chance.Float64() * float64(l.options.Spread)))
	due := time.Now().Add(l.options.Every * time.Duration(seed) / time.Duration(l.options.Cell.Clients))
	for ; ; l.Await(l.options.Pause) {
		var late time.Duration
		if l.options.Every > 0 {
			late = l.awaitDue(due)
			due = due.Add(l.options.Every)
		}
		phase := l.phase.Load()
		if phase == phaseOver {
			return
		}
		reads := l.options.Cell.OnlyReads() || (l.options.Cell.Kind == KindMixed && chance.IntN(10) > 0)
		if pool != nil {
			command = pool().next()
		}
		begin := time.Now()
		if reads {
			c.err = l.options.Read()
		} else {
			c.err = l.options.Apply(command)
		}
		took := late + time.Since(begin)
		if c.err != nil && l.options.CountFailures {
			c.err = ErrCounted
			l.Await(failurePause)
		}
		if errors.Is(c.err, ErrCounted) {
			c.failed, c.err = c.failed+1, nil
			continue
		} else if c.err != nil {
			return
		}
		l.count(c, phase, reads, took)
	}
}

func (l *Load) randomCommand(chance *rand.Rand) []byte {
	command := make([]byte, l.options.Cell.Bytes)
	for i := range command {
		command[i] = byte(chance.Uint32())
	}
	return command
}

// count records a request that has succeeded, and began in the given phase.
func (l *Load) count(c *client, phase int32, reads bool, took time.Duration) {
	c.ops.Add(1)
	if !reads {
		c.written++
	}
	if phase != phaseMeasured {
		return
	}
	if reads {
		c.reads.Record(took)
	} else {
		c.writes.Record(took)
		l.timeline.note(took)
	}
}

// awaitDue waits until a request is due, or the load ends. If the request is overdue, it returns by how much.
func (l *Load) awaitDue(due time.Time) (late time.Duration) {
	wait := time.Until(due)
	if wait <= 0 {
		return -wait
	}
	select {
	case <-time.After(wait):
	case <-l.ending:
	}
	return 0
}

// Await returns after d, or when all clients have failed.
func (l *Load) Await(d time.Duration) {
	if d == 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-l.over:
	}
}

// Ops returns the number of requests that have succeeded so far. It may be called while the clients run.
func (l *Load) Ops() (n uint64) {
	for _, c := range l.clients {
		n += c.ops.Load()
	}
	return n
}

// Counts returns the number of acknowledged writes and of failed requests. Call it after the load has ended.
func (l *Load) Counts() (written, failed uint64) {
	for _, c := range l.clients {
		written += c.written
		failed += c.failed
		if c.err != nil {
			failed++
		}
	}
	return written, failed
}

// Slots returns the latencies over time, or nil if no timeline was requested. Call it after the load has ended.
func (l *Load) Slots() []Slot { return l.timeline.close() }

// Sample holds the throughput and the latencies of one measurement.
type Sample struct {
	OpsPerSecond float64 `json:"ops_per_s"`
	P50          float64 `json:"p50_us"`
	P99          float64 `json:"p99_us"`
	Max          float64 `json:"max_us,omitempty"` // the longest write
	// ReadP50 and ReadP99 are the read latencies of a workload that mixes reads and writes. P50 and P99 then cover only
	// the writes. Other workloads leave these two fields zero.
	ReadP50 float64 `json:"read_p50_us,omitempty"`
	ReadP99 float64 `json:"read_p99_us,omitempty"`
}

// Record starts recording latencies, unless recording has already started.
func (l *Load) Record() {
	if l.began.IsZero() {
		l.began, l.before = time.Now(), l.Ops()
		l.phase.Store(phaseMeasured)
	}
}

// Measure records latencies for a time, and then ends the load.
func (l *Load) Measure(d time.Duration) (Sample, error) {
	l.timeline.limit(d)
	l.Record()
	l.Await(d)
	if l.options.Every == 0 {
		// At a fixed rate, requests begin even during a stall, and End waits for them.
		l.awaitSample(l.before, max(d, time.Millisecond))
	}
	ops, took := l.Ops()-l.before, time.Since(l.began)
	if err := l.End(); err != nil {
		return Sample{}, err
	}
	var writes, reads Histogram
	for _, c := range l.clients {
		writes.Add(&c.writes)
		reads.Add(&c.reads)
	}
	s := Sample{OpsPerSecond: float64(ops) / took.Seconds(), Max: Micros(writes.Percentile(100))}
	s.P50, s.P99 = Micros(writes.Percentile(50)), Micros(writes.Percentile(99))
	s.ReadP50, s.ReadP99 = Micros(reads.Percentile(50)), Micros(reads.Percentile(99))
	if l.options.Cell.OnlyReads() {
		s.P50, s.P99, s.ReadP50, s.ReadP99 = s.ReadP50, s.ReadP99, 0, 0
	}
	return s, nil
}

// awaitSample prolongs a measurement until at least one request has begun and ended within it, because a disk stall may
// outlast a short measurement. Each client may have had one request in flight at the start, so awaitSample waits for
// more completed requests than there are clients.
func (l *Load) awaitSample(before uint64, step time.Duration) {
	giveUp := time.After(10 * time.Second)
	for l.Ops()-before <= uint64(len(l.clients)) {
		select {
		case <-time.After(step):
		case <-giveUp:
			return
		case <-l.over:
			return
		}
	}
}

// End waits for the clients, and returns the first error.
func (l *Load) End() error {
	if l.phase.Swap(phaseOver) != phaseOver {
		close(l.ending)
	}
	<-l.over
	var errs []error
	for _, c := range l.clients {
		if c.err != nil && len(errs) == 0 {
			errs = append(errs, c.err)
		}
	}
	return errors.Join(errs...)
}

// Micros converts d to microseconds.
func Micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

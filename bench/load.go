package main

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// loadOptions describes a load, and the system that receives it.
type loadOptions struct {
	cell cell
	// apply and read send one request, and wait for its answer. They are called concurrently.
	apply func(command []byte) error
	read  func() error
	// spread is the time within which the clients start.
	spread time.Duration
	// pause is how long each client waits between two requests.
	pause time.Duration
	// countFailures lets a client go on after any error.
	countFailures bool
	// timeline also records the latencies over time.
	timeline bool
}

// load is a running workload: a set of client goroutines, and their measurements.
type load struct {
	options loadOptions
	phase   atomic.Int32
	clients []*client
	running sync.WaitGroup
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
	failed  uint64    // the requests that failed with errCounted
	writes  histogram // latencies during phaseMeasured
	reads   histogram
	err     error // why the client stopped
}

// errCounted marks a request failure that is only counted, while the measurement continues. Any other error ends the
// measurement.
var errCounted = errors.New("the request has failed")

// failurePause keeps a client from spinning while its requests are refused.
const failurePause = 100 * time.Millisecond

// startLoad starts the clients. They run until [load.measure] or [load.end] stops them.
func startLoad(o loadOptions) *load {
	l := &load{options: o, over: make(chan struct{})}
	if o.timeline {
		l.timeline = &timeline{}
	}
	for i := range o.cell.Clients {
		one := &client{}
		l.clients = append(l.clients, one)
		l.running.Add(1)
		go l.run(one, uint64(i))
	}
	go func() {
		l.running.Wait()
		close(l.over)
	}()
	return l
}

func (l *load) run(c *client, seed uint64) {
	defer l.running.Done()
	chance := rand.New(rand.NewPCG(seed, 1))
	command := make([]byte, l.options.cell.Bytes)
	for i := range command {
		command[i] = byte(chance.Uint32())
	}
	pool := commandPools[l.options.cell.Kind]
	l.await(time.Duration(chance.Float64() * float64(l.options.spread)))
	for ; ; l.await(l.options.pause) {
		phase := l.phase.Load()
		if phase == phaseOver {
			return
		}
		reads := l.options.cell.onlyReads() || (l.options.cell.Kind == kindMixed && chance.IntN(10) > 0)
		if pool != nil {
			command = pool().next()
		}
		begin := time.Now()
		if reads {
			c.err = l.options.read()
		} else {
			c.err = l.options.apply(command)
		}
		took := time.Since(begin)
		if c.err != nil && l.options.countFailures {
			c.err = errCounted
			l.await(failurePause)
		}
		if errors.Is(c.err, errCounted) {
			c.failed, c.err = c.failed+1, nil
			continue
		} else if c.err != nil {
			return
		}
		c.ops.Add(1)
		if !reads {
			c.written++
		}
		if phase != phaseMeasured {
			continue
		}
		if reads {
			c.reads.record(took)
		} else {
			c.writes.record(took)
			l.timeline.note(took)
		}
	}
}

// await returns after d, or when all clients have failed.
func (l *load) await(d time.Duration) {
	if d == 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-l.over:
	}
}

func (l *load) ops() (n uint64) {
	for _, c := range l.clients {
		n += c.ops.Load()
	}
	return n
}

// counts returns the number of acknowledged writes and of failed requests. Call it after the load has ended.
func (l *load) counts() (written, failed uint64) {
	for _, c := range l.clients {
		written += c.written
		failed += c.failed
		if c.err != nil {
			failed++
		}
	}
	return written, failed
}

// slots returns the latencies over time, or nil if no timeline was requested. Call it after the load has ended.
func (l *load) slots() []slot { return l.timeline.close() }

// sample holds the throughput and the latencies of one measurement.
type sample struct {
	OpsPerSecond float64 `json:"ops_per_s"`
	P50          float64 `json:"p50_us"`
	P99          float64 `json:"p99_us"`
	Max          float64 `json:"max_us,omitempty"` // the longest write
	// ReadP50 and ReadP99 are the read latencies of a workload that mixes reads and writes. P50 and P99 then cover only
	// the writes. Other workloads leave these two fields zero.
	ReadP50 float64 `json:"read_p50_us,omitempty"`
	ReadP99 float64 `json:"read_p99_us,omitempty"`
}

// record starts recording latencies, unless recording has already started.
func (l *load) record() {
	if l.began.IsZero() {
		l.began, l.before = time.Now(), l.ops()
		l.phase.Store(phaseMeasured)
	}
}

// measure records latencies for a time, and then ends the load.
func (l *load) measure(d time.Duration) (sample, error) {
	l.timeline.limit(d)
	l.record()
	l.await(d)
	l.awaitSample(l.before, max(d, time.Millisecond))
	ops, took := l.ops()-l.before, time.Since(l.began)
	if err := l.end(); err != nil {
		return sample{}, err
	}
	var writes, reads histogram
	for _, c := range l.clients {
		writes.add(&c.writes)
		reads.add(&c.reads)
	}
	s := sample{OpsPerSecond: float64(ops) / took.Seconds(), Max: micros(writes.percentile(100))}
	s.P50, s.P99 = micros(writes.percentile(50)), micros(writes.percentile(99))
	s.ReadP50, s.ReadP99 = micros(reads.percentile(50)), micros(reads.percentile(99))
	if l.options.cell.onlyReads() {
		s.P50, s.P99, s.ReadP50, s.ReadP99 = s.ReadP50, s.ReadP99, 0, 0
	}
	return s, nil
}

// awaitSample prolongs a measurement until at least one request has begun and ended within it, because a disk stall may
// outlast a short measurement. Each client may have had one request in flight at the start, so awaitSample waits for
// more completed requests than there are clients.
func (l *load) awaitSample(before uint64, step time.Duration) {
	giveUp := time.After(10 * time.Second)
	for l.ops()-before <= uint64(len(l.clients)) {
		select {
		case <-time.After(step):
		case <-giveUp:
			return
		case <-l.over:
			return
		}
	}
}

// end waits for the clients, and returns the first error.
func (l *load) end() error {
	l.phase.Store(phaseOver)
	<-l.over
	var errs []error
	for _, c := range l.clients {
		if c.err != nil && len(errs) == 0 {
			errs = append(errs, c.err)
		}
	}
	return errors.Join(errs...)
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

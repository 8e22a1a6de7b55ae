package demo

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/examples/counter/service"
)

// ack is an acknowledged increment, as its client saw it.
type ack struct {
	// total is the value of the counter that the response contained.
	total int64
	// sent and acked are the times of the request and the response, since the start of the load.
	sent  time.Duration
	acked time.Duration
}

// load runs clients that increment the counter concurrently, and records their acknowledgements.
type load struct {
	start    time.Time
	stopping chan struct{}
	clients  sync.WaitGroup

	mu   sync.Mutex
	acks []ack // sorted by ack.acked
}

// startLoad starts n clients. They pass an error that they can't handle to fail.
func startLoad(ctx context.Context, n int, members []string, fail func(error)) *load {
	l := &load{start: time.Now(), stopping: make(chan struct{})}
	for range n {
		client := service.NewClient(members...)
		l.clients.Go(func() {
			if err := l.write(ctx, client); err != nil {
				fail(err)
			}
		})
	}
	return l
}

func (l *load) write(ctx context.Context, c *service.Client) error {
	for {
		select {
		case <-l.stopping:
			return nil
		default:
		}
		sent := time.Since(l.start)
		total, err := c.Add(ctx, 1)
		if err != nil {
			return err
		}
		l.mu.Lock()
		l.acks = append(l.acks, ack{total, sent, time.Since(l.start)})
		l.mu.Unlock()
	}
}

// stop ends the load. Each client waits for its last acknowledgement, so that afterwards the counter must equal the
// number of acknowledged increments.
func (l *load) stop() {
	close(l.stopping)
	l.clients.Wait()
}

// since returns the acknowledgements from a point in time on.
func (l *load) since(at time.Duration) []ack {
	l.mu.Lock()
	defer l.mu.Unlock()
	i, _ := slices.BinarySearchFunc(l.acks, at, func(a ack, at time.Duration) int {
		return cmp.Compare(a.acked, at)
	})
	return l.acks[i:len(l.acks):len(l.acks)]
}

// longestPause returns the longest time without an acknowledgement since a point in time.
func (l *load) longestPause(since time.Duration) (longest time.Duration) {
	last := since
	for _, a := range l.since(since) {
		longest, last = max(longest, a.acked-last), a.acked
	}
	return max(longest, time.Since(l.start)-last)
}

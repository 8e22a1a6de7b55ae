package mesh

import (
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// queue buffers the outgoing messages of one stream, up to a limit in bytes.
type queue struct {
	maxBytes int
	wake     chan struct{} // signals that messages have been queued

	mu    sync.Mutex
	items []item
	head  int // the index of the first item that has not been taken
	bytes int
}

// keptItems is the largest capacity that an empty queue retains.
const keptItems = 8192

// item is a message and its size in a frame.
type item struct {
	msg   raft.Message
	bytes int
}

func newQueue(maxBytes int) *queue {
	return &queue{maxBytes: maxBytes, wake: make(chan struct{}, 1)}
}

// push queues a message. It returns false if the queue is full.
func (q *queue) push(m *raft.Message, bytes int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+bytes > q.maxBytes {
		return false
	}
	q.items = append(q.items, item{*m, bytes})
	q.bytes += bytes
	return true
}

// signal wakes the goroutine that sends.
func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take moves queued messages to msgs, and returns their total size. The total stays within the byte limit, unless the
// first message alone exceeds it.
func (q *queue) take(msgs []raft.Message, limit int) ([]raft.Message, int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	bytes := 0
	for q.head < len(q.items) {
		it := &q.items[q.head]
		if bytes > 0 && bytes+it.bytes > limit {
			break
		}
		msgs = append(msgs, it.msg)
		bytes += it.bytes
		*it = item{}
		q.head++
	}
	q.bytes -= bytes
	switch {
	case q.head == len(q.items) && cap(q.items) > keptItems:
		q.items, q.head = nil, 0
	case q.head == len(q.items):
		q.items, q.head = q.items[:0], 0
	case q.head > len(q.items)/2:
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	return msgs, bytes
}

// drain drops all messages and returns how many there were.
func (q *queue) drain() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.items) - q.head
	q.items, q.head, q.bytes = nil, 0, 0
	return n
}

func (q *queue) size() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

func (q *queue) empty() bool { return q.size() == 0 }

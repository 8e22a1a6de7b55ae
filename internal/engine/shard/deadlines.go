package shard

import "time"

// deadlines is a min-heap of members, ordered by when each must next run.
type deadlines[M Member] []timed[M]

// timed is an element of the deadline heap. It has a copy of the member's deadline, so that a comparison causes no
// cache miss.
type timed[M Member] struct {
	deadline time.Duration
	seat     *Seat[M]
}

// Len implements heap.Interface.
func (h deadlines[M]) Len() int { return len(h) }

// Less implements heap.Interface.
func (h deadlines[M]) Less(i, j int) bool { return h[i].deadline < h[j].deadline }

// Swap implements heap.Interface.
func (h deadlines[M]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].seat.position, h[j].seat.position = i, j
}

// Push implements heap.Interface.
func (h *deadlines[M]) Push(seat any) {
	t := seat.(*Seat[M])
	t.position = len(*h)
	*h = append(*h, timed[M]{t.deadline, t})
}

// Pop implements heap.Interface.
func (h *deadlines[M]) Pop() any {
	last := len(*h) - 1
	t := (*h)[last].seat
	(*h)[last] = timed[M]{}
	*h = (*h)[:last]
	return t
}

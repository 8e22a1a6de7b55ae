package shard

// deadlines is a heap of the seats that have a deadline, the earliest first.
type deadlines[M Member] []*Seat[M]

// Len implements heap.Interface.
func (h deadlines[M]) Len() int { return len(h) }

// Less implements heap.Interface.
func (h deadlines[M]) Less(i, j int) bool { return h[i].deadline < h[j].deadline }

// Swap implements heap.Interface.
func (h deadlines[M]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position, h[j].position = i, j
}

// Push implements heap.Interface.
func (h *deadlines[M]) Push(seat any) {
	t := seat.(*Seat[M])
	t.position = len(*h)
	*h = append(*h, t)
}

// Pop implements heap.Interface.
func (h *deadlines[M]) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return t
}

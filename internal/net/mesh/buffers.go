package mesh

import "sync"

// smallBufferBytes is the minimum capacity of a pooled buffer. It must exceed gRPC's pooling threshold, below which
// gRPC never returns a buffer to its pool.
const smallBufferBytes = 2 << 10

// Buffers is a pool of memory for frames, so that an idle stream needs no buffer of its own.
type Buffers struct{ small, large sync.Pool }

func (p *Buffers) of(size int) *sync.Pool {
	if size <= smallBufferBytes {
		return &p.small
	}
	return &p.large
}

// Get returns a buffer of the given length, with arbitrary content.
func (p *Buffers) Get(length int) *[]byte {
	if b, ok := p.of(length).Get().(*[]byte); ok && cap(*b) >= length {
		*b = (*b)[:length]
		return b
	}
	if length <= smallBufferBytes {
		return new(make([]byte, length, smallBufferBytes))
	}
	return new(make([]byte, length, length+length/4)) // leave some headroom, since later frames are probably of similar size
}

// Put returns a buffer to the pool, unless it is very large.
func (p *Buffers) Put(b *[]byte) {
	if cap(*b) <= 2*frameBytes {
		p.of(cap(*b)).Put(b)
	}
}

package mesh

import "sync"

// smallBufferBytes is above the size up to which gRPC does not give buffers back.
const smallBufferBytes = 2 << 10

// Buffers is a pool of memory for frames, so that a stream holds none while it is idle.
type Buffers struct{ small, large sync.Pool }

func (p *Buffers) of(size int) *sync.Pool {
	if size <= smallBufferBytes {
		return &p.small
	}
	return &p.large
}

// Get returns a buffer of that length, with any content.
func (p *Buffers) Get(length int) *[]byte {
	if b, ok := p.of(length).Get().(*[]byte); ok && cap(*b) >= length {
		*b = (*b)[:length]
		return b
	}
	if length <= smallBufferBytes {
		return new(make([]byte, length, smallBufferBytes))
	}
	return new(make([]byte, length, length+length/4)) // the next frames have about the same size
}

// Put takes a buffer back.
func (p *Buffers) Put(b *[]byte) {
	if cap(*b) <= 2*frameBytes {
		p.of(cap(*b)).Put(b)
	}
}

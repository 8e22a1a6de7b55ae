package snapshotter

import (
	"crypto/sha256"
	"hash"
	"slices"
	"sync"
	"time"
)

// overlappable is a [snapshot.Writer] or a [snapshot.Installation] that can hash, write and sync a snapshot at the same
// time while the log is idle.
type overlappable interface {
	Overlap(newSHA256 func() hash.Hash, logIsIdle func() bool)
}

// logIsIdle reports whether no group of the Host has lately appended entries to the log.
func (s *Shared) logIsIdle() bool { return s.savePacer.idle(time.Now()) }

const (
	// hashPieceBytes is the size of the buffers that wait to be hashed. It is that of a store's writes to the disk.
	hashPieceBytes = 256 << 10
	// maxHashPieces bounds the buffers of one hash. They keep the hash busy while the writer waits for a sync.
	maxHashPieces = 32
)

var hashPieces = sync.Pool{New: func() any { return new([hashPieceBytes]byte) }}

// backgroundHash computes a hash in another goroutine. On a processor without instructions for SHA-256, that hash takes
// as long as all the rest of a save. The goroutine exists only while pieces wait, so the hash need not be closed. Like
// any hash, it is used by one goroutine at a time.
type backgroundHash struct {
	// Hash does the computing. While the queue is not empty, only [backgroundHash.drain] may use it.
	hash.Hash
	// isUnpaced reports whether Write may hash in the background. A snapshot that is paced would gain nothing, and only take
	// a second processor from the writes.
	isUnpaced func() bool
	// hashers starts the goroutine, which may outlast a canceled save or install.
	hashers *sync.WaitGroup

	mu sync.Mutex
	// queue holds copies of the data that is not hashed yet. A piece stays in it while it is being hashed.
	queue    [][]byte
	dequeued sync.Cond
}

func (s *Snapshotter) newSHA256() hash.Hash {
	return newBackgroundHash(sha256.New(), s.o.Shared.logIsIdle, &s.hashers)
}

// newSHA256 returns a hash that computes in the background only while the next chunk is waiting. The log of a member that
// installs a snapshot is idle even in a busy group, whose leader paces the transfer.
func (i *install) newSHA256() hash.Hash {
	s := i.snapshotter
	return newBackgroundHash(sha256.New(), func() bool { return len(i.replies) > 0 && s.o.Shared.logIsIdle() }, &s.hashers)
}

func newBackgroundHash(inner hash.Hash, isUnpaced func() bool, hashers *sync.WaitGroup) *backgroundHash {
	h := &backgroundHash{Hash: inner, isUnpaced: isUnpaced, hashers: hashers}
	h.dequeued.L = &h.mu
	return h
}

// Write queues a copy of p, and blocks while the queue is full. It hashes p by itself if the snapshot is paced, or if p is small.
func (h *backgroundHash) Write(p []byte) (int, error) {
	if len(p) < hashPieceBytes || !h.isUnpaced() {
		h.awaitAtMost(0)
		return h.Hash.Write(p)
	}
	for piece := range slices.Chunk(p, hashPieceBytes) {
		h.awaitAtMost(maxHashPieces - 1)
		h.enqueue(append(hashPieces.Get().(*[hashPieceBytes]byte)[:0], piece...))
	}
	return len(p), nil
}

// Sum waits until all data is hashed.
func (h *backgroundHash) Sum(b []byte) []byte {
	h.awaitAtMost(0)
	return h.Hash.Sum(b)
}

// Reset waits until all data is hashed.
func (h *backgroundHash) Reset() {
	h.awaitAtMost(0)
	h.Hash.Reset()
}

// awaitAtMost blocks until the queue has no more than the given number of pieces.
func (h *backgroundHash) awaitAtMost(pieces int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.queue) > pieces {
		h.dequeued.Wait()
	}
}

func (h *backgroundHash) enqueue(piece []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queue = append(h.queue, piece)
	if len(h.queue) == 1 {
		h.hashers.Go(func() { h.drain(piece) })
	}
}

// drain hashes the first piece of the queue, and then the others, until the queue is empty.
func (h *backgroundHash) drain(piece []byte) {
	for ; piece != nil; piece = h.dequeue() {
		h.Hash.Write(piece) // a hash never fails
		hashPieces.Put((*[hashPieceBytes]byte)(piece[:hashPieceBytes]))
	}
}

// dequeue removes the first piece of the queue, and returns the next piece, or nil.
func (h *backgroundHash) dequeue() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queue = slices.Delete(h.queue, 0, 1)
	h.dequeued.Signal()
	if len(h.queue) == 0 {
		return nil
	}
	return h.queue[0]
}

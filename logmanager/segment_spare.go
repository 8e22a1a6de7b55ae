package logmanager

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// spares preallocates the log's next segment file, called the spare, and fills it with zeros. It releases the mutex
// after each chunk of zeros, so that a Write that needs the file never waits long.
type spares struct {
	mu    sync.Mutex
	maker segmentMaker
	// ready is the preallocated next segment, which still has its temporary name. It is nil if there is none.
	ready *segment
	// purged is the number of the newest segment that may contain data of removed groups, or that was sealed. That
	// segment and older ones must be deleted, not recycled.
	purged uint64
	closed bool

	// room estimates how many bytes of disk space are available for further segments; see Segments.Room.
	room atomic.Int64
	// copyRoom is the usable free space on a nearly full copy-on-write file system, and math.MaxInt64 elsewhere. It
	// excludes preallocated files, because overwriting them needs new blocks.
	copyRoom atomic.Int64
	// reusing is true if the files of obsolete segments are recycled instead of deleted. That is done only with direct
	// I/O.
	reusing atomic.Bool

	// freeLater queues a deleted file to be truncated and closed in the background. It returns false if the queue is
	// full. The field is nil if the store has no goroutines.
	freeLater func(vfs.File) bool
}

func (p *spares) init(m segmentMaker) {
	p.maker = m
	p.measure(nil)
}

// measure updates p.room, the estimated disk space for new segments. The estimate is the size of the preallocated next
// segment or half of the free space, whichever is larger. The other half is left to other programs.
//
// cause is the error of the last write, if any. ErrNoSpace overrides the reported free space, which may not reflect
// quotas.
func (p *spares) measure(cause error) {
	room := p.maker.free()
	if room != math.MaxInt64 { // math.MaxInt64 means unknown
		room /= 2
	}
	if errors.Is(cause, vfs.ErrNoSpace) {
		room = 0
	}
	if m := &p.maker; room < m.maxSize && vfs.WhyCopiedIn(m.files, m.current()) != "" {
		p.copyRoom.Store(room)
	} else {
		p.copyRoom.Store(math.MaxInt64)
	}
	if p.ready != nil {
		room = max(room, p.ready.size)
	}
	p.room.Store(room)
}

// prepare does one step of preparing the next segment: it creates the file, or zero-fills another part of it. It
// returns false if nothing is left to do.
func (p *spares) prepare() (more bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false, fmt.Errorf("log store: prepare a segment: %w", raft.ErrStopped)
	}
	defer func() { p.measure(err) }()
	if p.ready != nil && p.ready.size < p.maker.size && p.maker.affordableSize(0) >= 2*p.ready.size {
		// The next segment was created smaller than planned, for lack of disk space. There is more space now, so
		// recreate it.
		if err := p.maker.discard(p.ready); err != nil {
			return false, err
		}
		p.ready = nil
	}
	if p.ready == nil {
		p.ready, err = p.maker.create(p.maker.firstSize)
		return err == nil, err
	}
	more, err = p.maker.fill(p.ready)
	if err != nil {
		err = errors.Join(err, p.maker.discard(p.ready))
		p.ready = nil
	}
	return more, err
}

// take returns a new segment that is ready for appends. It uses the preallocated file if that has the given minimum
// size, and otherwise creates a file.
func (p *spares) take(atLeast int64) (*segment, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, fmt.Errorf("log store: begin a segment: %w", raft.ErrStopped)
	}
	s := p.ready
	p.ready = nil
	if s != nil && s.size < atLeast {
		if err := p.maker.discard(s); err != nil {
			return nil, err
		}
		s = nil
	}
	if s == nil {
		var err error
		if s, err = p.maker.create(atLeast); err != nil {
			p.measure(err)
			return nil, retryable(err)
		}
	}
	if err := p.maker.publish(s); err != nil {
		if errors.Is(err, ErrAgain) {
			p.ready = s
		} else {
			// Ignore the error, because the failed attempt to rename the file may have closed it already.
			_ = s.file.Close()
		}
		return nil, err
	}
	if err := p.maker.dirHandle.Sync(); err != nil {
		return nil, errors.Join(storageError("sync "+p.maker.dir, err), s.file.Close())
	}
	p.maker.setNext(s)
	p.measure(nil)
	return s, nil
}

// close closes the preallocated next segment, if there is one. Its file is deleted when the store is next opened.
func (p *spares) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.ready == nil {
		return nil
	}
	return p.ready.file.Close()
}

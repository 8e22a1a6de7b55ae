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

// spares prepares the next segment, called the spare, ahead of time. The mutex is held while the spare is created or
// a part of it is filled, so a Write that needs the spare waits for at most one such step.
type spares struct {
	mu    sync.Mutex
	maker segmentMaker
	// ready is the preallocated next segment, which still has its temporary name. It is nil if there is none.
	ready *segment
	// The files of the segments up to number purged are not recycled, because they may contain data of removed groups.
	purged uint64
	closed bool

	// room estimates how many bytes of disk space are available for further segments; see Segments.Room.
	room atomic.Int64
	// copyRoom is how many bytes can be written in total on a nearly full copy-on-write file system, where even
	// overwrites need new space. In all other cases, copyRoom is math.MaxInt64.
	copyRoom atomic.Int64
	reusing  atomic.Bool // direct I/O is in use, so retired files are reused

	// freeLater queues a removed file to be truncated and closed, or returns false if the queue is full. It is nil in
	// a store without background goroutines.
	freeLater func(vfs.File) bool
}

func (p *spares) init(m segmentMaker) {
	p.maker = m
	p.measure(nil)
}

// measure updates p.room, the estimated disk space for further segments. It is the size of the preallocated next
// segment or half of the free space, whichever is larger. Only half counts, because other programs use the disk too.
//
// cause is the error of the preceding write, if any. If it is ErrNoSpace, the free space counts as 0, because the
// figure that the system reports ignores quotas.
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

// take returns the next segment under its final name, with a size of at least atLeast bytes.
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
			_ = s.file.Close() // a failed publish may have closed the file already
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

// close closes the file of the spare segment. The file is removed when the store is next opened.
func (p *spares) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.ready == nil {
		return nil
	}
	return p.ready.file.Close()
}

package logmanager

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// OpenDir opens the store in dir, which it creates if necessary, and locks it for this process. It
// starts a goroutine that prepares segments; Close ends it.
func OpenDir(dir string, o SegmentOptions) (*Segments, error) {
	o.drawSalt()
	return StartSegments(vfs.OS(), dir, o)
}

// StartSegments is like [OpenSegments], but also starts a goroutine that calls [Segments.Prepare] whenever a new
// segment has been started or old segments can be removed. Write then finds the next segment ready.
func StartSegments(files FS, dir string, o SegmentOptions) (*Segments, error) {
	s, err := OpenSegments(files, dir, o)
	if err != nil {
		return nil, err
	}
	s.all.startPreparer()
	return s, nil
}

// StartShared is like [OpenShared], but also starts a goroutine that calls [Shared.Prepare] until Close. If o.Salt is
// 0, it generates a random salt.
func StartShared(files FS, dir string, o SegmentOptions) (*Shared, error) {
	o.drawSalt()
	s, err := OpenShared(files, dir, o)
	if err != nil {
		return nil, err
	}
	s.startPreparer()
	return s, nil
}

func (o *SegmentOptions) drawSalt() {
	if o.Salt == 0 {
		var salt [8]byte
		_, _ = rand.Read(salt[:]) // never fails
		o.Salt = binary.LittleEndian.Uint64(salt[:])
	}
}

func (s *stream) startPreparer() {
	// A member must start on a full disk, where a write to a hole only waits.
	if vfs.FillHoles(s.last().file, s.last().size) {
		s.preparer.sparse, s.preparer.sparseBytes = s.lastFile.Load(), s.last().size
	}
	vfs.WarnIfCopied(s.log, s.last().name, vfs.WhyCopiedIn(s.files, s.last().name))
	p := &s.preparer
	p.wake, p.stop = make(chan struct{}, 1), make(chan struct{})
	p.freeing, s.spares.freeLater = make(chan vfs.File, maxFreeing), p.freeLater
	p.notify()
	p.running.Go(s.prepareLoop)
	p.running.Go(p.freeLoop)
}

// preparer controls the background goroutines that prepare new segments and free the space of removed ones. The zero
// value runs no goroutines.
type preparer struct {
	wake    chan struct{}
	stop    chan struct{}
	freeing chan vfs.File // removed files that freeLoop has yet to shrink and close
	running sync.WaitGroup
	// failing is true if the last attempt to prepare or remove segments failed. Only the first of consecutive
	// failures is logged.
	failing bool
	// durableAtProbe is the number of the last synced batch as of the previous periodic check. If at most
	// batchesPerBlock batches have followed, the log counts as idle.
	durableAtProbe uint64
	// durableAtRaise is the log's durable position at the last background attempt to update the WATERMARK file. The
	// next attempt waits until the log has grown.
	durableAtRaise uint64
	// sparse is the segment whose holes found no room at the start, or nil. sparseBytes is the size of that segment.
	sparse      *namedFile
	sparseBytes int64
}

// notify wakes prepareLoop, if it runs, after a new segment has been started or old segments have become removable.
func (p *preparer) notify() {
	select {
	case p.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// stopPreparer stops the background goroutines. Don't delete segment files afterwards, because that may send on a
// channel that stopPreparer closes.
func (s *stream) stopPreparer() {
	if p := &s.preparer; p.stop != nil {
		close(p.stop)
		close(p.freeing)
		p.running.Wait()
	}
}

// fillPause limits the zero-filling of the next segment file to 1 MiB a second.
//
// A busy log therefore uses segments that are only partly zeroed. That is intended: zeroing helps mainly small writes,
// and zeroing everything would double the bytes written.
const fillPause = 500 * time.Millisecond

// probePause is the interval for two background tasks: measuring free disk space, and saving an idle log's durable
// position to a file.
const probePause = time.Second

func (s *stream) prepareLoop() {
	probe := time.NewTicker(probePause)
	defer probe.Stop()
	for {
		select {
		case <-s.preparer.stop:
			return
		case <-s.preparer.wake:
		case <-probe.C:
			s.raiseMarkIfIdle()
		}
		for s.prepareSome() {
			select {
			case <-probe.C:
				s.raiseMarkIfIdle()
			default:
			}
		}
	}
}

// retryHoles allocates the holes of a sparse last segment, once the disk has room for them.
func (s *stream) retryHoles() {
	p := &s.preparer
	if p.sparse == nil {
		return
	}
	// The lock keeps Write from beginning another segment.
	s.spares.mu.Lock()
	defer s.spares.mu.Unlock()
	isLast := p.sparse == s.lastFile.Load()
	if !isLast || !vfs.FillHoles(p.sparse.file, p.sparseBytes) {
		p.sparse = nil
	}
}

// prepareSome does one step of [Segments.Prepare], and reports whether more work is left.
func (s *stream) prepareSome() (more bool) {
	removal := errors.Join(s.retired.remove(s.removeOrArchive), s.eraseSome())
	s.retryHoles()
	more, err := s.spares.prepare()
	err = errors.Join(removal, err)
	if err != nil && !s.preparer.failing && !errors.Is(err, raft.ErrStopped) {
		s.log.Warn("log store: preparing the next segment or removing old ones failed, will retry",
			"error", err)
	}
	s.preparer.failing = err != nil
	if !more {
		return false
	}
	select {
	case <-time.After(fillPause):
	// Stop sleeping if there is new work: a segment to preallocate, or old segments to delete.
	case <-s.preparer.wake:
	case <-s.preparer.stop:
		return false
	}
	return true
}

// A deleted segment file is shrunk in steps, freePause apart. At most maxFreeing files wait to be shrunk.
const (
	freePause  = 25 * time.Millisecond
	maxFreeing = 4
)

func (p *preparer) freeLater(file vfs.File) bool {
	select {
	case p.freeing <- file:
		return true
	default:
		return false
	}
}

// freeLoop gradually truncates removed files, and closes them. Once the store is closed, it skips the truncation.
func (p *preparer) freeLoop() {
	pause := func() bool {
		select {
		case <-time.After(freePause):
			return true
		case <-p.stop:
			return false
		}
	}
	for file := range p.freeing {
		if pause() {
			vfs.Shorten(file, freeBytes, freeBytes, pause)
		}
		// The file is already unlinked, so closing it frees its remaining space.
		_ = file.Close()
	}
}

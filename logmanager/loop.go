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

// StartSegments is [OpenSegments] with a goroutine that calls [Segments.Prepare] when a new segment
// was begun, so that Write finds the next one ready, and when segments can be removed.
func StartSegments(files FS, dir string, o SegmentOptions) (*Segments, error) {
	s, err := OpenSegments(files, dir, o)
	if err != nil {
		return nil, err
	}
	s.all.startPreparer()
	return s, nil
}

// StartShared is [OpenShared] with a goroutine that calls [Shared.Prepare]; Close ends it. It draws
// o.Salt if that is 0.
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
	vfs.WarnIfCopied(s.log, s.last().name, vfs.WhyCopiedIn(s.files, s.last().name))
	p := &s.preparer
	p.wake, p.stop = make(chan struct{}, 1), make(chan struct{})
	p.freeing, s.spares.freeLater = make(chan vfs.File, maxFreeing), p.freeLater
	p.notify()
	p.running.Go(s.prepareLoop)
	p.running.Go(p.freeLoop)
}

// preparer has the goroutines that prepare segments and free their space. The zero value has none.
type preparer struct {
	wake    chan struct{} // capacity 1
	stop    chan struct{} // closed to end them
	freeing chan vfs.File // removed files that wait for freeLoop
	running sync.WaitGroup
	failing bool   // the last attempt has failed, and that was logged
	seen    uint64 // stream.durable at the last probe
	marked  uint64 // likewise, at the last attempt to raise the watermark
}

// notify wakes the goroutine, if there is one: a segment was begun, or segments can be removed.
func (p *preparer) notify() {
	select {
	case p.wake <- struct{}{}:
	default: // it will wake up anyway
	}
}

// stopPreparer ends the goroutines. No file may be removed from now on.
func (s *stream) stopPreparer() {
	if p := &s.preparer; p.stop != nil {
		close(p.stop)
		close(p.freeing)
		p.running.Wait()
	}
}

// The next segment is filled in the background, one part every fillPause: 1 MiB a second. A log
// that writes less than that finds it full. One in a hurry uses it as it is: its writes are large,
// gain little from a filled segment, and should not all be written twice.
const fillPause = 500 * time.Millisecond

// probePause is how often the free space is measured, which other programs use too, and how often
// the watermark may follow a slow log.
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
			s.followWithMark()
		}
		for s.prepareSome() {
			select {
			case <-probe.C:
				s.followWithMark()
			default:
			}
		}
	}
}

// prepareSome does a part of what [Segments.Prepare] does, and reports whether more is left.
func (s *stream) prepareSome() (more bool) {
	removal := s.retired.remove(s.files, s.dir, s.names, &s.spares)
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
	case <-s.preparer.wake: // the spare was taken, or segments can be removed
	case <-s.preparer.stop:
		return false
	}
	return true
}

// Removed files are shortened by one step every freePause. At most maxFreeing wait for that.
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

// freeLoop shortens and closes removed files. Once the store is closed it only closes them.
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
		_ = file.Close() // frees the rest
	}
}

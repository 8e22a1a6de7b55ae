package logmanager

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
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
	s.startPreparer()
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
	s.preparer = preparer{wake: make(chan struct{}, 1), stop: make(chan struct{}),
		ended: make(chan struct{})}
	s.preparer.notify()
	go s.prepareLoop()
}

// preparer is the goroutine that prepares segments. The zero value is none.
type preparer struct {
	wake    chan struct{} // capacity 1
	stop    chan struct{} // closed to end the goroutine
	ended   chan struct{} // closed when it has ended
	failing bool          // the last attempt has failed, and that was logged
}

// notify wakes the goroutine, if there is one: a segment was begun, or segments can be removed.
func (p *preparer) notify() {
	select {
	case p.wake <- struct{}{}:
	default: // it will wake up anyway
	}
}

func (p *preparer) close() {
	if p.stop != nil {
		close(p.stop)
		<-p.ended
	}
}

// The next segment is filled in the background, one part every fillPause: 1 MiB a second. A log
// that writes less than that finds it full. One in a hurry uses it as it is: its writes are large,
// gain little from a filled segment, and should not all be written twice.
const fillPause = 500 * time.Millisecond

// While the disk has less than lowRoom for the log, the free space is measured every probePause.
const (
	lowRoom    = 64 << 20
	probePause = time.Second
)

func (s *stream) prepareLoop() {
	defer close(s.preparer.ended)
	for {
		var probe <-chan time.Time
		if s.preparer.failing || s.spares.room.Load() < lowRoom {
			probe = time.After(probePause)
		}
		select {
		case <-s.preparer.stop:
			return
		case <-s.preparer.wake:
		case <-probe:
		}
		for s.prepareSome() {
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

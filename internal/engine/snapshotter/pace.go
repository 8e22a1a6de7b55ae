package snapshotter

import (
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

const (
	// The first unpacedBytes of each snapshot are written without a rate limit, so that small snapshots never wait.
	unpacedBytes = 1 << 20
	// leadOverLog is the minimum speed of writing a snapshot, as a multiple of the log's growth. At that speed a
	// snapshot is finished before the next one is due, because by default the next snapshot is due only after the log
	// has grown by at least three quarters of the snapshot's size.
	leadOverLog = 2
	// freeingGain is how many times faster old snapshots are deleted than new ones are written.
	freeingGain = 4
)

// pacedWriter is a [snapshot.Writer] that calls a function after each piece that it has written to disk, even within a
// large file.
type pacedWriter interface {
	Pace(wrote func(bytes int) error)
}

// pace limits the writing of one snapshot to the rate of the [pacer], as long as the snapshot keeps up with the log.
type pace struct {
	*Snapshotter
	// last and logBytes are the applier's index and byte count when the state was captured.
	last     raft.Index
	logBytes int64
	written  int64
}

func (s *Snapshotter) newPace(cut *apply.Cut) *pace {
	return &pace{Snapshotter: s, last: cut.Last.Index, logBytes: cut.Bytes}
}

// wrote is called after each piece of the snapshot is written. It sleeps as long as the rate limit requires.
func (p *pace) wrote(bytes int) error {
	if err := p.saver.slot.hold(p.life, machinePatience); err != nil {
		return err
	}
	if p.written += int64(bytes); p.written <= unpacedBytes {
		return nil
	}
	return sleep(p.life, p.o.Shared.savePacer.pause(time.Now(), bytes, p.urgent()))
}

// freed is called after each piece of an old snapshot is deleted. It reports whether to continue.
func (p *pace) freed(bytes int) bool { return p.wrote(bytes/freeingGain) == nil }

// urgent reports whether the snapshot must be written at full speed. That is the case if it is overdue, or falls behind
// the log's growth. It is also the case if a trial restore or another member's urgent snapshot is waiting.
func (p *pace) urgent() bool {
	p.saver.mu.Lock()
	logged, due := p.saver.schedule.Since(p.last, p.logBytes)
	p.saver.mu.Unlock()
	return due || p.written < leadOverLog*logged || p.trials.saving.Load() ||
		p.o.Shared.saves.congested()
}

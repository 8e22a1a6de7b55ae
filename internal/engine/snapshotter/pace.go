package snapshotter

import (
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

const (
	unpacedBytes = 1 << 20 // of each snapshot, so that small ones never wait
	// leadOverLog is how many times as fast as the log a snapshot is written, at least. By default
	// the next one is due after a log of three quarters of its size, or more.
	leadOverLog = 2
	// freeingGain is how many times as fast as they are written bytes are freed.
	freeingGain = 4
)

// pacedWriter is a [snapshot.Writer] that calls a function after each piece that it has sent to the
// disk, also within a large file.
type pacedWriter interface {
	Pace(wrote func(bytes int) error)
}

// pace holds one save to the rate of the [pacer], as long as it keeps up with the log.
type pace struct {
	*Snapshotter
	last     raft.Index // these two are of the cut
	logBytes int64
	written  int64
}

func (s *Snapshotter) newPace(cut *apply.Cut) *pace {
	return &pace{Snapshotter: s, last: cut.Last.Index, logBytes: cut.Bytes}
}

// wrote follows each piece of the snapshot.
func (p *pace) wrote(bytes int) error {
	if err := p.saver.slot.hold(p.life, machinePatience); err != nil {
		return err
	}
	if p.written += int64(bytes); p.written <= unpacedBytes {
		return nil
	}
	return sleep(p.life, p.o.Shared.pacer.pause(time.Now(), bytes, p.pressed()))
}

// freed follows each piece of an old snapshot.
func (p *pace) freed(bytes int) bool { return p.wrote(bytes/freeingGain) == nil }

// pressed reports whether pausing would do more harm than good: a log would outgrow its snapshots
// or its disk, or commands wait for this snapshot.
func (p *pace) pressed() bool {
	p.saver.mu.Lock()
	logged, due := p.saver.schedule.Since(p.last, p.logBytes)
	p.saver.mu.Unlock()
	return due || p.written < leadOverLog*logged || p.trials.saving.Load() ||
		p.o.Shared.saves.congested()
}

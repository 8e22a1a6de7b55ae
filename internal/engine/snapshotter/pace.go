package snapshotter

import (
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

const (
	// The first unpacedBytes of each snapshot are written without a rate limit, so that small snapshots never wait.
	unpacedBytes = 1 << 20
	// leadOverLog is the minimum ratio of a snapshot's write rate to the log's growth rate. At 2, the log grows by half
	// the snapshot's size during the write. By default, that is too little to trigger the next snapshot, which takes at
	// least three quarters.
	leadOverLog = 2
	// freeingGain is how many times faster old snapshots are deleted than new ones are written.
	freeingGain = 4
)

// paceable is a [snapshot.Writer] that calls a function after each piece that it has written to disk, even within a
// large file, or a [snapshot.Staged] that does so after each piece that it has verified.
type paceable interface {
	Pace(func(bytes int) error)
}

// pace throttles the writing of one snapshot, so that it does not slow down log writes. It stops throttling if the log
// grows too fast for the snapshot to finish in time.
type pace struct {
	*Snapshotter
	// last and logBytes are the applied index and the total bytes applied when the snapshot began. The log's growth is
	// measured from there.
	last     raft.Index
	logBytes int64
	written  int64
	// skips is set for the snapshot with which the log skips ahead. Commands wait until it is written.
	skips bool
}

func (s *Snapshotter) newPace(cut *apply.Cut) *pace {
	return &pace{Snapshotter: s, last: cut.Last.Index, logBytes: cut.Bytes}
}

// wrote is called after each piece of the snapshot is written. It sleeps as long as the rate limit requires.
func (p *pace) wrote(bytes int) error {
	p.saver.slot.watch.moved.Add(int64(bytes))
	if err := p.saver.slot.hold(p.life, machinePatience); err != nil {
		return err
	}
	p.written += int64(bytes)
	if p.trials.saving.Load() {
		p.o.Loaded.Add(int64(bytes))
	}
	if p.written <= unpacedBytes {
		return nil
	}
	return sleep(p.life, p.o.Shared.savePacer.pause(time.Now(), bytes, p.urgent()))
}

// freed is called after each piece of an old snapshot is deleted. It reports whether to continue.
func (p *pace) freed(bytes int) bool { return p.wrote(bytes/freeingGain) == nil }

// urgent reports whether to write the snapshot at full speed, because it is falling behind the log's growth or is
// delaying other work. That work may be another snapshot, or the restore of a backup.
func (p *pace) urgent() bool {
	p.saver.mu.Lock()
	logged, due := p.saver.schedule.Since(p.last, p.logBytes)
	p.saver.mu.Unlock()
	return due || p.written < leadOverLog*logged || p.trials.saving.Load() || p.skips ||
		p.o.Shared.saves.congested()
}

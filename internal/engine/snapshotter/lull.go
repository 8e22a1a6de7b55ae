package snapshotter

import (
	"slices"
	"time"
)

const (
	// lullSamples is the number of recent gaps between log writes with which a gap is compared. A gap that counts as a lull
	// is longer than all of them, so less than 1% of the writes end a lull, whatever their pattern.
	lullSamples = 128
	// minLull keeps a short delay of the writers, as by the scheduler or the garbage collector, from counting as a lull.
	minLull = 20 * time.Millisecond
)

// lull guesses that the writes to the log have ended, so that a save need not wait for quietAfter to run at full speed. If
// the guess is wrong, one write meets a save at full speed, and the save is paced again from its next piece on.
type lull struct {
	// isWriting reports whether a write to the log is unfinished.
	isWriting func() bool
	// gaps is a ring of the times between the ends of two writes, each at most quietAfter. Its oldest element is at next.
	gaps [lullSamples]time.Duration
	next int
}

// record stores the time between the ends of the last two writes.
func (l *lull) record(gap time.Duration) {
	l.gaps[l.next] = min(gap, quietAfter)
	l.next = (l.next + 1) % lullSamples
}

// hasBegun reports whether the time since the last write is twice as long as any recent gap. A slow write makes a long
// gap too, but needs the pace most, so there is no lull while a write is unfinished.
func (l *lull) hasBegun(sinceLastWrite time.Duration) bool {
	return sinceLastWrite >= minLull && sinceLastWrite >= 2*slices.Max(l.gaps[:]) && !l.isWriting()
}

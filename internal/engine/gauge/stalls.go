package gauge

import (
	"time"

	"github.com/jraft-go/jraft/internal/core/speed"
)

// A batch is long if it takes at least longBatch, and longBatchFactor times as long as the recent batches have on average.
const (
	longBatch       = 15 * time.Millisecond
	longBatchFactor = 10
)

// stallFilter measures a plain state machine apart from its stalls. A stall is a long batch that follows a batch that was not long.
// A report that takes the machine's lock causes one, whereas on a slow machine the next batches are long too.
type stallFilter struct {
	// mean is a moving average over the batches that were no stalls.
	mean speed.Batch
	// wasLong is set if the last finished batch was long.
	wasLong bool
}

func (f *stallFilter) add(b speed.Batch) {
	wasLong := f.wasLong
	f.wasLong = b.Took >= longBatch && b.Took >= longBatchFactor*f.mean.Took
	if f.wasLong && !wasLong {
		return
	}
	f.mean.Took += (b.Took - f.mean.Took) / 8
	f.mean.Entries += (b.Entries - f.mean.Entries) / 8
}

// between returns speed.Work.BetweenStalls, given the duration of the present batch so far. The result is zero during a long batch
// that follows another or makes progress, because a slow machine may spend many seconds on that batch.
func (f *stallFilter) between(present time.Duration, progresses bool) speed.Batch {
	if present >= longBatch && (f.wasLong || progresses) {
		return speed.Batch{}
	}
	return f.mean
}

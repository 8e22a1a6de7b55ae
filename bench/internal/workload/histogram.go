package workload

import (
	"math/bits"
	"time"
)

const (
	stepBits = 7 // 128 buckets for each doubling, so values are accurate to 0.4 %
	steps    = 1 << stepBits
	maxShift = 32 // the highest bucket counts all durations from 2^39 ns (about nine minutes) up
)

// Histogram counts durations. Its size is fixed, because the benchmark measures allocations. It is
// not safe for concurrent use.
type Histogram struct {
	counts [(maxShift + 1) * steps]uint32
	total  uint64
}

// Record counts one duration.
func (h *Histogram) Record(d time.Duration) {
	h.counts[bucket(d)]++
	h.total++
}

func bucket(d time.Duration) int {
	v := uint64(max(d, 0))
	shift := max(bits.Len64(v)-stepBits-1, 0)
	if shift >= maxShift {
		return (maxShift+1)*steps - 1
	}
	if shift == 0 {
		return int(v) // below 2*steps there is a bucket for each value
	}
	return shift*steps + int(v>>shift)
}

// middle returns the duration in the middle of a bucket.
func middle(bucket int) time.Duration {
	if bucket < 2*steps {
		return time.Duration(bucket)
	}
	shift := bucket/steps - 1
	low := uint64(bucket-shift*steps) << shift
	return time.Duration(low + 1<<(shift-1))
}

// Add adds the counts of another histogram.
func (h *Histogram) Add(other *Histogram) {
	for i, n := range other.counts {
		h.counts[i] += n
	}
	h.total += other.total
}

// Percentile returns the smallest value that p percent of the recorded values do not exceed, or 0 if nothing was
// recorded.
func (h *Histogram) Percentile(p float64) time.Duration {
	if h.total == 0 {
		return 0
	}
	rank := max(uint64(p/100*float64(h.total)+0.999999), 1)
	seen := uint64(0)
	for i, n := range h.counts {
		seen += uint64(n)
		if seen >= rank {
			return middle(i)
		}
	}
	return middle(len(h.counts) - 1)
}

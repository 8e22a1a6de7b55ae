package gauge

import (
	"math"

	"github.com/jraft-go/jraft/internal/core/speed"
)

const (
	// regressionBatches is about how many of the latest batches count.
	regressionBatches = 64
	// minBatches is how many batches it takes before their scatter is known.
	minBatches = 16
	// maxSpread is the standard deviation of the sizes, as a multiple of their mean, above which a few large batches decide the result.
	maxSpread = 2
)

// regression fits a line through the sizes and the durations of the latest batches, by least squares. The duration of an empty
// batch on that line is the fixed time.
type regression struct {
	// count is the number of batches, up to regressionBatches.
	count float64
	// size and took are the means. The other fields are their variances and their covariance.
	size, took                   float64
	sizeVar, tookVar, covariance float64
}

func (r *regression) add(b speed.Batch) {
	r.count = min(r.count+1, regressionBatches)
	weight, size, took := 1/r.count, b.Entries-r.size, float64(b.Took)-r.took
	r.size += weight * size
	r.took += weight * took
	r.sizeVar = (1 - weight) * (r.sizeVar + weight*size*size)
	r.tookVar = (1 - weight) * (r.tookVar + weight*took*took)
	r.covariance = (1 - weight) * (r.covariance + weight*size*took)
	// The large batches of a cheap import would make nearly all the time of later, dearer commands look fixed, for hundreds of batches.
	if r.sizeVar > maxSpread*maxSpread*r.size*r.size {
		*r = regression{}
	}
}

// share returns speed.Work.FixedShare. Too large a share would make an equal machine with larger batches look slow. So the time
// for one more entry is taken at the upper end of its confidence interval, and batches of one size show nothing.
func (r *regression) share() float64 {
	if r.count < minBatches || r.sizeVar < 1.0/regressionBatches || r.took <= 0 {
		return 0
	}
	slope := r.covariance / r.sizeVar
	scatter := max(r.tookVar-slope*r.covariance, 0)
	perEntry := max(slope, 0) + 2*math.Sqrt(scatter/(r.sizeVar*r.count))
	return max(1-perEntry*r.size/r.took, 0)
}

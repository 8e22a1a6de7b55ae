package gauge

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/speed"
)

func TestCheapImportMakesNoLaterCommandsLookFixed(t *testing.T) {
	var r regression
	apply := func(entries int, each time.Duration) {
		r.add(speed.Batch{Took: 3*time.Millisecond + time.Duration(entries)*each, Entries: float64(entries)})
	}
	for range 5 {
		apply(400, 100*time.Microsecond)
	}
	for i := range 100 {
		apply(1+i%2, 8*time.Millisecond)
	}
	require.InDelta(t, 0.2, r.share(), 0.02)
}

package pebblestate

import (
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// slowTable is a table of tableBytes whose reads take the given time, and then fail with err, unless that is nil.
type slowTable struct {
	nullFile
	latency time.Duration
	err     error
	reads   atomic.Int64
	closed  atomic.Bool
}

func (s *slowTable) ReadAt(p []byte, offset int64) (int, error) {
	switch {
	case s.closed.Load():
		return 0, os.ErrClosed
	case offset >= tableBytes:
		return 0, io.EOF
	}
	time.Sleep(s.latency)
	s.reads.Add(1)
	return len(p), s.err
}

func (s *slowTable) Close() error {
	s.closed.Store(true)
	return nil
}

// shareOfWarming lets lookups miss the page cache for a period, and returns the share of that period that the warmer has read.
func shareOfWarming(w *warmer, latency, period time.Duration) float64 {
	table := &slowTable{latency: latency}
	f := &lookupFile{File: table}
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(latency) {
		w.start(f)
	}
	defer f.Close()
	return float64(table.reads.Load()) * latency.Seconds() / period.Seconds()
}

func TestWarmerTakesItsBurstAndThenThreePercent(t *testing.T) {
	for _, latency := range []time.Duration{5 * time.Millisecond, 50 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			var w warmer
			for range 2 {
				require.InDelta(t, 1, shareOfWarming(&w, latency, 8*time.Second), 0.05)
				require.InDelta(t, 0.03, shareOfWarming(&w, latency, 5*time.Minute), 0.01)
				time.Sleep(time.Hour)
			}
		})
	}
}

func TestWarmerKeepsItsShareOfAnOverloadedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.InDelta(t, 0.03, shareOfWarming(new(warmer), 2*time.Second, 2*time.Hour), 0.01)
	})
}

func TestWarmerReadsWholeTablesUpToAGibibyteOfAFastDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w warmer
		table := new(slowTable)
		f := &lookupFile{File: table}
		w.start(f)
		f.warming.Wait()
		require.EqualValues(t, tableBytes, table.reads.Load()*warmReadBytes)
		require.False(t, f.neverWarm.Load())

		for range 1000 {
			w.start(f)
			f.warming.Wait()
		}
		require.InEpsilon(t, 1<<30, table.reads.Load()*warmReadBytes, 0.1)
	})
}

func TestWarmerResumesAfterAHungReadHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w warmer
		broken := &slowTable{latency: time.Hour, err: syscall.EIO}
		f := &lookupFile{File: broken}
		w.start(f)
		f.warming.Wait()

		require.True(t, f.neverWarm.Load())
		require.EqualValues(t, 1, broken.reads.Load())
		require.InDelta(t, 1, shareOfWarming(&w, time.Millisecond, time.Second), 0.05)
	})
}

func TestClosingATableEndsItsWarming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := &slowTable{latency: time.Second}
		f := &lookupFile{File: table, warmer: new(warmer)}
		f.warmer.start(f)
		synctest.Wait()

		require.NoError(t, f.Close())
		require.EqualValues(t, 1, table.reads.Load())
		require.False(t, f.warmer.busy.Load())
	})
}
